//go:build async

package main

import (
	"testing"

	"go.etcd.io/etcd/raft"
)

func TestLeaderSendsEarly(t *testing.T) {
	c := newCluster(1, 2, 3)
	first := c.servers[1]
	first.config.AsyncStorageWrites = true
	first.restart()
	// The disk of this server completes no write, so no local message gets its responses.
	send := func() {
		for _, it := range first.Ready().Messages {
			if !raft.IsLocalMsgTarget(get(it.To)) {
				c.messages = append(c.messages, it)
			}
		}
	}
	exchange := func(ids ...uint64) {
		send()
		c.deliver(ids...)
		c.work(ids...)
		c.deliver(1)
	}
	must(0, first.Campaign())
	exchange(2, 3)
	exchange(2)
	must(0, first.Propose([]byte("a")))
	exchange(2)
	expect(t, "the first term that it leads", get(first.BasicStatus().Term), "2")

	// The power fails. From here on, it does not matter how the server writes.
	first.config.AsyncStorageWrites = false
	first.restart()
	c.elect(1, 3)
	expect(t, "the second term that it leads", get(first.BasicStatus().Term), "2")
	must(0, first.Propose([]byte("b")))
	c.settle(1, 3)
	first.Tick()
	c.settle(1, 2, 3)
	expect(t, "the state of the leader", first.state, "b")
	expect(t, "the state of its follower", c.servers[2].state, "a")
}
