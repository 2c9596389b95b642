//go:build async

package main

import (
	"testing"

	"go.etcd.io/etcd/raft"
)

func (s *server) restartWith(asyncWrites bool) {
	s.config.AsyncStorageWrites = asyncWrites
	s.restart()
}

// sendOnly handles a Ready of a server whose disk stalls, so no local message gets its responses.
func (c *cluster) sendOnly(s *server) {
	for _, it := range s.Ready().Messages {
		if !raft.IsLocalMsgTarget(get(it.To)) {
			c.messages = append(c.messages, it)
		}
	}
}

func TestCandidateAsksEarly(t *testing.T) {
	c := newCluster(1, 2, 3)
	leader, first := c.elect(2, 1, 3), c.servers[1]
	first.restartWith(true)
	must(0, leader.Propose([]byte("a")))
	c.work(2)
	c.deliver(1, 3)
	c.work(3)
	c.deliver(2)
	c.work(2)
	c.deliver()
	expect(t, "the state of the first leader", leader.state, "a")

	must(0, first.Campaign())
	c.sendOnly(first)
	c.deliver(3)
	c.work(3)
	// The power fails while the vote is on its way. From here on, any way to write would do.
	first.restartWith(false)
	c.elect(1, 3)
	must(0, first.Propose([]byte("b")))
	c.settle(1, 3)
	expect(t, "the state of the second leader", first.state, "b")
	expect(t, "the state of its follower", c.servers[3].state, "b")
}

func TestLeaderSendsEarly(t *testing.T) {
	c := newCluster(1, 2, 3)
	first := c.servers[1]
	first.restartWith(true)
	exchange := func(ids ...uint64) {
		c.sendOnly(first)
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
	first.restartWith(false)
	c.elect(1, 3)
	expect(t, "the second term that it leads", get(first.BasicStatus().Term), "2")
	must(0, first.Propose([]byte("b")))
	c.settle(1, 3)
	first.Tick()
	c.settle(1, 2, 3)
	expect(t, "the state of the leader", first.state, "b")
	expect(t, "the state of its follower", c.servers[2].state, "a")
}
