package sample

import (
	"fmt"
	"time"

	"delay-scheduler/delay"
)

const (
	// closeAfter is how long an order may stay unpaid.
	closeAfter = 45 * time.Minute
	// Newsletter batches are small, so that the target's rate limit does not make their records show as late in the console.
	batchEvery = 6 * time.Second
	batchSize  = 12
	// The noisy tenant's records are late. Its rate keeps them below 1 % of the traffic, above which the console warns.
	campaignEvery = time.Hour
	campaignSize  = 30
)

// streams lists every kind of event in the sample shop. Long delays are used only on topics with little traffic. On a busy topic
// they would slow down the search for pending records, which reads everything after the oldest pending record.
var streams = []stream{
	{"order", 2 * time.Second, closeAfter, waves(0.25, 50*time.Second, 19*time.Minute), placeOrder},
	{"payment", time.Second, 2 * time.Minute, waves(0.3, 40*time.Second, 7*time.Minute), capturePayment},
	{"cart reminder", 40 * time.Second, 20 * time.Hour, waves(0.05, day, 5*time.Hour), remindOfCart},
	{"renewal", 3 * time.Minute, 30 * day, waves(0.05, day, 7*day), renewSubscription},
	{"newsletter", batchEvery, 2 * batchEvery, always, sendNewsletters},
	{"campaign", campaignEvery, campaignEvery, always, sendCampaign},

	{"gateway unavailable", 10 * time.Second, liveWithin, always, failing(gatewayUnavailable, payment)},
	{"gateway timeout", 20 * time.Second, day, bursts(40*time.Minute, 7*time.Hour, 0.02), failing(gatewayTimeout, payment)},
	{"card declined", 5 * time.Minute, day, waves(0.3, day), failing(cardDeclined, payment)},
	{"missing address", 3 * time.Minute, day, rising(19 * time.Hour), failing(missingAddress, pickupOrder)},
	{"total as text", 4 * time.Minute, day, bursts(time.Hour, 11*time.Hour, 0.03), failing(totalAsText, legacyOrder)},
	{"mailbox unknown", 10 * time.Minute, day, waves(0.3, 8*time.Hour), failing(mailboxUnknown, receipt)},
	{"retired plan", 15 * time.Minute, day, waves(0.1, 12*time.Hour), failing(retiredPlan, retiredRenewal)},
}

// placeOrder schedules a record that closes an unpaid order, and cancels the record if the order is paid.
func placeOrder(e *event) {
	key := fmt.Sprintf("order-%d", e.id)
	name := fmt.Sprintf("close-order-%d", e.id)
	e.schedule(orders, closeAfter, with(record(orders, key, `{"action":"close_unpaid","order_id":%q,"customer_id":%q,"total_cents":%d}`,
		key, e.customer(), e.cents()), delay.HeaderDelayName, name))
	if e.Float64() < 0.55 {
		e.cancel(orders, e.between(3*time.Second, maxCancelAfter), closeAfter, key, name)
	}
}

// capturePayment captures a payment soon after its authorization. Some captures need retries.
func capturePayment(e *event) {
	r := payment(e)
	if e.Float64() < 0.1 {
		r = with(r, headerFailure, gatewayBusy.name)
	}
	e.schedule(payments, e.between(45*time.Second, 75*time.Second), r)
	mail := receipt(e)
	if e.Float64() < 0.3 {
		if e.Float64() < 0.2 {
			mail = with(mail, headerFailure, greylisted.name)
		}
		e.schedule(emails, e.between(2*time.Second, 10*time.Second), mail)
	}
}

func remindOfCart(e *event) {
	customer := e.customer()
	after := []time.Duration{time.Hour, 4 * time.Hour, 20 * time.Hour}[e.IntN(3)]
	e.schedule(emails, after, with(record(emails, customer, `{"template":"cart_reminder","to":"%s@example.com","cart_id":"cart-%d"}`,
		customer, e.id), delay.HeaderDelayName, fmt.Sprintf("remind-cart-%d", e.id)))
}

func renewSubscription(e *event) {
	plan := "monthly"
	after := 30 * day
	if e.Float64() < 0.3 {
		plan = "weekly"
		after = 7 * day
	}
	e.schedule(subscriptions, after, with(renewal(e, plan), delay.HeaderDelayName, fmt.Sprintf("renew-subscription-%d", e.id)))
}

// sendNewsletters schedules a batch of newsletters. Batches fall due at equal intervals, so they never overlap.
func sendNewsletters(e *event) {
	after := e.at.Truncate(batchEvery).Add(2 * batchEvery).Sub(e.at)
	for range batchSize {
		e.schedule(emails, after, newsletterOf(e, quietTenants[e.IntN(len(quietTenants))]))
	}
}

// sendCampaign writes the noisy tenant's newsletters, all due at once. A campaign that was missed is written now.
func sendCampaign(e *event) {
	if !e.inPeriod(e.at.Truncate(campaignEvery)) {
		return
	}
	e.at = e.now
	for range campaignSize {
		e.schedule(emails, 0, newsletterOf(e, noisyTenant))
	}
}

func newsletterOf(e *event, tenant string) delay.Outgoing {
	customer := e.customer()
	return with(record(newsletter, customer, `{"template":"newsletter","to":"%s@example.com"}`, customer), tenantHeader, tenant)
}

// failing returns a function that publishes a sample record, with a header that makes the consumer simulate the given failure.
func failing(f *failure, of func(*event) delay.Outgoing) func(*event) {
	return func(e *event) { e.publish(with(of(e), headerFailure, f.name)) }
}

func payment(e *event) delay.Outgoing {
	key := fmt.Sprintf("payment-%d", e.id)
	return record(payments, key,
		`{"action":"capture","payment_id":%q,"customer_id":%q,"amount_cents":%d,"currency":"EUR","method":{"type":"card",%q:"4242424242424242"}}`,
		key, e.customer(), e.cents(), maskedField)
}

func receipt(e *event) delay.Outgoing {
	customer := e.customer()
	return record(emails, customer, `{"template":"receipt","to":"%s@example.com","payment_id":"payment-%d"}`, customer, e.id)
}

func pickupOrder(e *event) delay.Outgoing {
	key := fmt.Sprintf("order-%d", e.id)
	return record(orders, key,
		`{"action":"ship","order_id":%q,"customer_id":%q,"delivery":"pickup","shipping_address":null,"items":[{"sku":"sample-%d","quantity":%d}],"total_cents":%d}`,
		key, e.customer(), 100+e.IntN(900), 1+e.IntN(3), e.cents())
}

func legacyOrder(e *event) delay.Outgoing {
	key := fmt.Sprintf("order-%d", e.id)
	cents := e.cents()
	return record(orders, key, `{"action":"ship","order_id":%q,"customer_id":%q,"total_cents":"%d,%02d"}`, key, e.customer(), cents/100, cents%100)
}

func renewal(e *event, plan string) delay.Outgoing {
	key := fmt.Sprintf("subscription-%d", e.id)
	return record(subscriptions, key, `{"action":"renew","subscription_id":%q,"customer_id":%q,"plan":%q}`, key, e.customer(), plan)
}

func retiredRenewal(e *event) delay.Outgoing { return renewal(e, "starter") }

func (e *event) customer() string { return fmt.Sprintf("customer-%d", 10_000+e.IntN(90_000)) }

func (e *event) cents() int { return 499 + 100*e.IntN(200) }

func record(topic, key, format string, args ...any) delay.Outgoing {
	return delay.Outgoing{
		Topic: topic, Key: []byte(key), Value: fmt.Appendf(nil, format, args...), Headers: []delay.Header{header("producer", "sample-shop")},
	}
}

func with(r delay.Outgoing, key, value string) delay.Outgoing {
	r.Headers = append(r.Headers, header(key, value))
	return r
}
