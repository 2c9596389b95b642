// This test shows the finding in NATS on real servers. It passes if the bug is present.

package controls

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

const skew = 40 * time.Second

func TestFastClockDelaysRedelivery(t *testing.T) {
	program := buildServer(t)
	for name, test := range map[string]struct {
		ahead             time.Duration
		newLeader, isLate bool
	}{
		"fast clock and new leader": {ahead: skew, newLeader: true, isLate: true},
		"only a fast clock":         {ahead: skew},
		"only a new leader":         {newLeader: true},
	} {
		t.Run(name, func(t *testing.T) {
			first := startServer(t, program, "s1", noPeer, test.ahead)
			startServer(t, program, "s2", first.route, 0)
			client := must(nats.Connect(startServer(t, program, "s3", first.route, 0).url))
			defer client.Close()
			stored := storeThrough(t, client, "s1")
			first.kill()

			awaitDelivery(t, client)
			if test.newLeader {
				retry(t, func() error { return stepDown(client, "CONSUMER", "events.reader") })
			}
			awaitDelivery(t, client)
			age := time.Since(stored)
			t.Log("the message came again at the age of", age)
			if isLate := age > skew; isLate != test.isLate {
				t.Errorf("late: %v, expected: %v", isLate, test.isLate)
			}
		})
	}
}

// storeThrough creates a stream and its consumer, and stores a message while `leader` leads it.
func storeThrough(t *testing.T, client *nats.Conn, leader string) (stored time.Time) {
	js := must(client.JetStream(nats.MaxWait(time.Second)))
	stream := &nats.StreamConfig{Name: "events", Replicas: 3}
	retry(t, func() error { _, err := js.AddStream(stream); return err })
	consumer := &nats.ConsumerConfig{Durable: "reader", AckPolicy: nats.AckExplicitPolicy, AckWait: time.Second}
	retry(t, func() error { _, err := js.AddConsumer("events", consumer); return err })
	retry(t, func() error {
		info, err := js.StreamInfo("events")
		if err != nil || info.Cluster.Leader == leader {
			return err
		}
		err = stepDown(client, "STREAM", "events")
		return fmt.Errorf("%q leads (%v)", info.Cluster.Leader, err)
	})
	stored = time.Now()
	must(js.Publish("events", []byte("hello")))
	return stored
}

func stepDown(client *nats.Conn, kind, name string) error {
	reply, err := client.Request("$JS.API."+kind+".LEADER.STEPDOWN."+name, nil, time.Second)
	if err == nil && !bytes.Contains(reply.Data, []byte(`"success":true`)) {
		return fmt.Errorf("refused: %s", reply.Data)
	}
	return err
}

// awaitDelivery fetches the message, and does not acknowledge it.
func awaitDelivery(t *testing.T, client *nats.Conn) {
	retry(t, func() error {
		message, err := client.Request("$JS.API.CONSUMER.MSG.NEXT.events.reader", []byte(`{"batch":1,"no_wait":true}`), time.Second)
		if err == nil && string(message.Data) != "hello" {
			return fmt.Errorf("no message, but %v", message.Header)
		}
		return err
	})
}
