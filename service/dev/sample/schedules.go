package sample

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/schedules/manage"
)

const scheduleTopic = orders + config.ScheduleSuffix

var schedules = []*manage.Form{
	{Name: "stock-check", Target: orders, Every: "10s", Missed: "none", Value: `{"task":"check the stock"}`},
	{Name: "sales-report", Target: emails, Cron: "30 2 * * MON-FRI", Zone: "Europe/Berlin", Value: `{"report":"sales","to":"finance@example.com"}`},
	{Name: "settlement", Target: payments, Cron: "@hourly", Jitter: "2m", Missed: "all", Value: `{"task":"settle","` + maskedField + `":"4242424242424242"}`},
	{Name: "weekly-offers", Target: newsletter, Cron: "0 9 * * SAT", Zone: "America/New_York", Paused: new(true), Value: `{"campaign":"weekend"}`},
}

// SetSchedules creates the sample shop's recurring schedules. It does nothing if the schedule topic already has a schedule, so
// that a restart keeps the user's changes.
func SetSchedules(ctx context.Context, c *config.Config) error {
	if !c.IsScheduleTopic(scheduleTopic) {
		return nil
	}
	service, err := manage.New(c, nil, zap.NewNop())
	if err != nil {
		return err
	}
	defer service.Close()
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	list, err := service.List(ctx, manage.Query{Topic: scheduleTopic, Limit: 1})
	if err != nil || list.Matched > 0 {
		return err
	}
	plan, err := service.Plan(ctx, manage.Request{Action: manage.Set, Topic: scheduleTopic, Forms: schedules, By: "sample shop"})
	if err != nil {
		return fmt.Errorf("plan the sample schedules: %w", err)
	}
	return service.Apply(ctx, plan)
}
