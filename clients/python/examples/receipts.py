from delay_scheduler import Record, RetryConsumer


def send_receipt(payment: Record[str, int]) -> None:  # example: the key selects the failure
    if payment.key.startswith("refused"):
        raise PermissionError("the customer wants no mail")
    if payment.key.startswith("down") or (payment.key.startswith("flaky") and payment.attempt == 0):
        raise TimeoutError("no answer")
    print(f"receipt for {payment.key}: {payment.value} cents", flush=True)


RetryConsumer(
    {"bootstrap.servers": "localhost:9092", "group.id": "receipts", "auto.offset.reset": "earliest"},
    ["payments"],
    key_deserializer=lambda data, _: data.decode(),
    value_deserializer=lambda data, _: int(data),
    permanent=[PermissionError],
).run(send_receipt)
