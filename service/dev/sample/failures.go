package sample

import (
	"encoding/json"
	"strings"

	"delay-scheduler/delay"
)

// headerFailure is the header that tells a sample consumer which failure to simulate. A record without it succeeds.
const headerFailure = "sample-failure"

// A failure is a simulated consumer error, in the style of a real application in some programming language.
type failure struct {
	name string
	// reason is the dead-letter reason of the failure. It is empty for a temporary failure, which succeeds on a retry.
	reason   delay.Reason
	attempts int32
	// inValue is set if the record's value causes the failure, and reports whether a replayed value still does. Otherwise a
	// replayed record succeeds.
	inValue func(value []byte) bool
	class   string
	message string // {key} stands for the record's key
	stack   string // {class} and {message} stand for the fields above
}

func (f *failure) report(rec *delay.Record) delay.Failure {
	message := strings.ReplaceAll(f.message, "{key}", string(rec.Key))
	return delay.Failure{Class: f.class, Message: message, Stack: strings.NewReplacer("{class}", f.class, "{message}", message).Replace(f.stack)}
}

func (f *failure) survivesReplay(rec *delay.Record) bool {
	return f.inValue != nil && f.inValue(rec.Value)
}

func hasInvalidTotal(value []byte) bool {
	var order struct {
		Total int64 `json:"total_cents"`
	}
	return json.Unmarshal(value, &order) != nil
}

func failureNamed(name string) *failure {
	for _, f := range failures {
		if f.name == name {
			return f
		}
	}
	return nil
}

var failures = []*failure{
	gatewayBusy, gatewayUnavailable, greylisted,
	gatewayTimeout, cardDeclined, missingAddress, totalAsText, mailboxUnknown, retiredPlan,
}

// Failures that succeed on a retry. They have no stack trace, because they are frequent and traces would fill the disk.
var (
	gatewayBusy = &failure{
		name: "gateway-busy", attempts: 2,
		class: "com.example.shop.billing.GatewayException", message: "429 Too Many Requests while capturing {key}",
	}
	gatewayUnavailable = &failure{
		name: "gateway-unavailable", attempts: 4,
		class: "com.example.shop.billing.GatewayException", message: "503 Service Unavailable while capturing {key}",
	}
	greylisted = &failure{
		name: "greylisted", attempts: 3,
		class: "smtplib.SMTPRecipientsRefused", message: "451 4.7.1 Greylisted, try again later",
	}
)

// Simulated failures that end as dead letters. Each one forms its own error group in the console.
var (
	gatewayTimeout = &failure{
		name: "gateway-timeout", reason: delay.ReasonMaxRetryExceeded,
		class: "java.net.http.HttpTimeoutException", message: "request to the payment gateway timed out after 5000 ms",
		stack: `{class}: {message}
	at java.net.http/jdk.internal.net.http.HttpClientImpl.send(HttpClientImpl.java:950)
	at java.net.http/jdk.internal.net.http.HttpClientFacade.send(HttpClientFacade.java:133)
	at com.example.shop.billing.GatewayClient.post(GatewayClient.java:88)` + captureFrames,
	}
	cardDeclined = &failure{
		name: "card-declined", reason: delay.ReasonNonRetryable,
		class: "com.example.shop.billing.CardDeclinedException", message: "{key} was declined: insufficient funds",
		stack: `{class}: {message}
	at com.example.shop.billing.GatewayClient.checkResponse(GatewayClient.java:131)` + captureFrames,
	}
	missingAddress = &failure{
		name: "missing-address", reason: delay.ReasonNonRetryable,
		class: "panic", message: "runtime error: invalid memory address or nil pointer dereference",
		stack: `{class}: {message}

goroutine 214 [running]:
example.com/shop/fulfilment/label.(*Address).Lines(0x0)
	/src/fulfilment/label/address.go:41 +0x1d
example.com/shop/fulfilment/label.Print(0xc000412000)
	/src/fulfilment/label/print.go:27 +0x8f
example.com/shop/fulfilment.(*Service).Ship(0xc0001a6000, {0xd3f2a8, 0xc00038e0f0}, 0xc000412000)
	/src/fulfilment/ship.go:63 +0x1b4
example.com/shop/fulfilment.(*Service).Handle(0xc0001a6000, {0xd3f2a8, 0xc00038e0f0}, 0xc0003c4180)
	/src/fulfilment/consumer.go:52 +0x10c`,
	}
	totalAsText = &failure{
		name: "total-as-text", reason: delay.ReasonDeserializeFailed, inValue: hasInvalidTotal,
		class: "json.UnmarshalTypeError", message: "json: cannot unmarshal string into Go struct field Order.total_cents of type int64",
		stack: `{message}
example.com/shop/fulfilment.decodeOrder
	/src/fulfilment/order.go:34
example.com/shop/fulfilment.(*Service).Handle
	/src/fulfilment/consumer.go:44`,
	}
	mailboxUnknown = &failure{
		name: "mailbox-unknown", reason: delay.ReasonNonRetryable,
		class: "smtplib.SMTPRecipientsRefused", message: "550 5.1.1 The mailbox of {key} does not exist",
		stack: `Traceback (most recent call last):
  File "/srv/shop/mailer/consumer.py", line 42, in handle
    send(render(message))
  File "/srv/shop/mailer/smtp.py", line 19, in send
    connection.sendmail(SENDER, [mail.to], mail.as_bytes())
  File "/usr/lib/python3.12/smtplib.py", line 890, in sendmail
    raise SMTPRecipientsRefused(senderrs)
{class}: {message}`,
	}
	retiredPlan = &failure{
		name: "retired-plan", reason: delay.ReasonNonRetryable,
		class: "PlanNotFoundError", message: `cannot renew {key}: the plan "starter" is not in the catalogue`,
		stack: `{class}: {message}
    at Catalogue.getPlan (/srv/shop/renewals/catalogue.js:58:13)
    at process.processTicksAndRejections (node:internal/process/task_queues:105:5)
    at async renew (/srv/shop/renewals/renew.js:21:16)
    at async eachMessage (/srv/shop/renewals/consumer.js:37:7)`,
	}
)

const captureFrames = `
	at com.example.shop.billing.GatewayClient.capture(GatewayClient.java:54)
	at com.example.shop.billing.PaymentService.capture(PaymentService.java:112)
	at com.example.shop.billing.PaymentConsumer.handle(PaymentConsumer.java:47)
	at com.example.shop.billing.PaymentConsumer.run(PaymentConsumer.java:31)
	at java.base/java.lang.Thread.run(Thread.java:1583)`
