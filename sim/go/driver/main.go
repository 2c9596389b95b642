//go:build go1.21

// Command driver executes the operations of all clients of a run, by calling the user's package.
package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"shardlab/guest"
)

// The kinds of frames to the laboratory. The first four are its MethodOutcome.
const (
	done byte = iota
	negative
	unknown
	notExecuted
	failedCheck
)

// A method that heeds its context returns within this time after the deadline.
const grace = 200 * time.Millisecond

type request struct{ name, hosts, key, value, old string }

type (
	method  func(context.Context, request) (result string, isPositive bool, err error)
	methods map[string]method
)

var (
	// The laboratory generates the file that sets this function.
	connect func(hosts []string) (methods, error)
	// The methods of each connected client that has no open operation.
	idle sync.Map
)

func asGet(call func(ctx context.Context, key string) (value string, found bool, err error)) method {
	return func(ctx context.Context, r request) (string, bool, error) { return call(ctx, r.key) }
}

func asPut(call func(ctx context.Context, key, value string) error) method {
	return func(ctx context.Context, r request) (string, bool, error) { return "", true, call(ctx, r.key, r.value) }
}

var asAppend = asPut

func asDelete(call func(ctx context.Context, key string) error) method {
	return func(ctx context.Context, r request) (string, bool, error) { return "", true, call(ctx, r.key) }
}

func asCompareAndSwap(call func(ctx context.Context, key, old, value string) (swapped bool, err error)) method {
	return func(ctx context.Context, r request) (string, bool, error) {
		swapped, err := call(ctx, r.key, r.old, r.value)
		return "", swapped, err
	}
}

func asOwn(call func(ctx context.Context, key, value string) (result string, err error)) method {
	return func(ctx context.Context, r request) (string, bool, error) {
		result, err := call(ctx, r.key, r.value)
		return result, true, err
	}
}

func fail(check, detail string) { guest.Send(failedCheck, []byte(check+"\x00"+detail)) }

type answer struct {
	kind   byte
	text   string
	client methods
}

func attempt(ctx context.Context, client methods, r request) answer {
	var err error
	if client == nil {
		if client, err = connect(strings.Fields(r.hosts)); err != nil {
			return answer{notExecuted, "Connect: " + err.Error(), nil}
		}
	}
	result, isPositive, err := client[r.name](ctx, r)
	var refusal interface{ NotExecuted() bool }
	switch {
	case errors.As(err, &refusal) && refusal.NotExecuted():
		return answer{notExecuted, err.Error(), client}
	case err != nil:
		return answer{unknown, err.Error(), client}
	case !isPositive:
		return answer{negative, "", client}
	}
	return answer{done, result, client}
}

// execute replaces a client that does not return in time, so none ever has two operations.
func execute(number uint64, timeout time.Duration, r request) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	id := [2]any{number, r.hosts}
	stored, _ := idle.LoadAndDelete(id)
	client, _ := stored.(methods)
	answers, patience := make(chan answer, 1), time.NewTimer(timeout+grace)
	defer patience.Stop()
	go func() { answers <- attempt(ctx, client, r) }()
	select {
	case it := <-answers:
		idle.Store(id, it.client)
		guest.Send(it.kind, []byte(it.text), number)
	case <-patience.C:
		guest.Send(unknown, []byte("no return within the `client.timeout` of "+timeout.String()), number)
	}
}

func main() {
	guest.Serve(func(frame guest.Frame) {
		words := strings.SplitN(string(frame.Data), "\x00", 5)
		r := request{words[0], words[1], words[2], words[3], words[4]}
		go execute(frame.Numbers[0], time.Duration(frame.Numbers[1]), r)
	})
}
