package main

import (
	"slices"
	"testing"

	"go.etcd.io/etcd/raft"
)

func (c *cluster) withPreVote(preVote bool) *cluster {
	for _, s := range c.servers {
		s.config.PreVote = preVote
		s.restart()
	}
	return c
}

// leaderWithin ticks these servers until one leads, and returns its id, or else 0. A server that is
// named twice has a clock of twice the rate.
func (c *cluster) leaderWithin(timeouts int, ids ...uint64) uint64 {
	for tick := 0; tick < timeouts*timeoutTicks; tick++ {
		for _, id := range ids {
			c.servers[id].Tick()
			c.settle(slices.Compact(slices.Clone(ids))...)
			if c.servers[id].BasicStatus().RaftState == raft.StateLeader {
				return id
			}
		}
	}
	return 0
}

func TestTimerResetByRefusedVote(t *testing.T) {
	leader := func(preVote bool) uint64 {
		c := newCluster(1, 2, 3).withPreVote(preVote)
		c.elect(1, 2)
		// Server 3 enters the same term, alone.
		c.elect(3)
		// The longest timeout of server 3, which lacks an entry, ends before the shortest of 2.
		return c.leaderWithin(100, 3, 3, 3, 2)
	}
	expect(t, "the leader", leader(false), "0")
	expect(t, "the leader with pre-vote", leader(true), "2")
}

func TestUnansweredOldTerm(t *testing.T) {
	leader := func(preVote bool) uint64 {
		c := newCluster(1, 2, 3, 4).withPreVote(preVote)
		first := c.elect(1, 2, 3, 4)
		first.change("r4")
		c.settle(1, 2, 3, 4)
		for _, steps := range []string{"v4", "r2"} {
			first.change(steps)
			c.settle(1, 2, 4)
		}
		// The voters are 1, 3 and 4, but server 3 asks only 1 and 2 for votes. Server 1 is down.
		// Server 3 passes at least 2000 / 19 terms in all, and server 4 at most 1000 / 10.
		c.leaderWithin(100, 3)
		return c.leaderWithin(100, 2, 3, 4)
	}
	expect(t, "the leader", leader(false), "0")
	expect(t, "the leader with pre-vote", leader(true), "4")
}

func TestRemovedLeaderCannotCampaign(t *testing.T) {
	leader := func(hasLaterEntry bool) uint64 {
		c := newCluster(1, 2).withPreVote(true)
		first := c.elect(1, 2)
		first.change("r1")
		c.work(1)
		c.deliver(2)
		if hasLaterEntry {
			must(0, first.Propose([]byte("a")))
		}
		c.work(1, 2)
		// Server 2 gets neither the later entry nor the news that the change is committed.
		c.settle(1)
		first.restart()
		return c.leaderWithin(100, 1, 2)
	}
	expect(t, "the leader", leader(true), "0")
	expect(t, "the leader with equal logs", leader(false), "2")
}
