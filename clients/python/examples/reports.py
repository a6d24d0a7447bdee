from delay_scheduler import DelayProducer, Schedule

producer = DelayProducer({"bootstrap.servers": "localhost:9092"})
daily = Schedule("reports", "daily", "sales", cron="0 9 * * MON-FRI", zone="Europe/Berlin")

producer.put_schedule(daily)  # creates, changes or resumes it
producer.pause_schedule(daily)
producer.delete_schedule("reports", "daily")
