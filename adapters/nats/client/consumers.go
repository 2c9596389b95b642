package client

// All clients take messages from one durable consumer per stream, as the workers of a queue do.

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	durable   = "workers"
	batchSize = 20
	batchWait = 100 * time.Millisecond
)

type place struct {
	stream   string
	sequence uint64
}

// What all clients know of each message.
var ledger = struct {
	sync.Mutex
	values      map[place]string
	isDelivered map[place]bool
}{values: map[place]string{}, isDelivered: map[place]bool{}}

// stored notes a message that a server has acknowledged or delivered.
func (c *Client) stored(stream string, sequence uint64, value string) {
	ledger.Lock()
	defer ledger.Unlock()
	at := place{stream, sequence}
	// Two acknowledgments for one place are left to the check of the log.
	if known, exists := ledger.values[at]; exists && known != value && ledger.isDelivered[at] {
		c.fail("delivery", fmt.Sprintf("sequence %d of `%s` is both `%s` and `%s`", sequence, stream, known, value))
	}
	ledger.values[at] = value
}

// Consume takes a batch of messages, and acknowledges them.
func (c *Client) Consume(ctx context.Context, key, _ string) (string, error) {
	inbox, err := c.conn.SubscribeSync(nats.NewInbox())
	if err != nil {
		return "", err
	}
	defer inbox.Unsubscribe()
	request := fmt.Sprintf(`{"batch": %d, "expires": %d}`, batchSize, batchWait)
	err = c.conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+key+"."+durable, inbox.Subject, []byte(request))
	var sequences []uint64
	for err == nil && len(sequences) < batchSize {
		var message *nats.Msg
		if message, err = inbox.NextMsgWithContext(ctx); err != nil {
			break
		}
		metadata, notDelivery := message.Metadata()
		if notDelivery != nil {
			// The server ends the batch with a status.
			break
		}
		sequence := metadata.Sequence.Stream
		ledger.Lock()
		ledger.isDelivered[place{key, sequence}] = true
		ledger.Unlock()
		c.stored(key, sequence, string(message.Data))
		sequences = append(sequences, sequence)
		err = message.Ack()
	}
	return fmt.Sprint("the sequences ", sequences), err
}

// Drain succeeds when the consumers have delivered each acknowledged message.
func (c *Client) Drain(ctx context.Context, _, _ string) (string, error) {
	for _, stream := range streams {
		if undelivered(stream) == 0 {
			continue
		}
		_, err := c.Consume(ctx, stream, "")
		if sequence := undelivered(stream); sequence != 0 {
			return "", errors.Join(fmt.Errorf("the consumer of `%s` has not delivered sequence %d", stream, sequence), err)
		}
	}
	return "all delivered", nil
}

// undelivered returns the lowest such sequence number of a stream, or 0.
func undelivered(stream string) (lowest uint64) {
	ledger.Lock()
	defer ledger.Unlock()
	for at := range ledger.values {
		if at.stream == stream && !ledger.isDelivered[at] && (lowest == 0 || at.sequence < lowest) {
			lowest = at.sequence
		}
	}
	return lowest
}
