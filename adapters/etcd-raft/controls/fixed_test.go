//go:build !async

// Later releases have fixed these bugs.

package main

import "testing"

func TestJointLeftTwice(t *testing.T) {
	c := newCluster(1, 2, 3, 4)
	leader := c.elect(1, 2, 3, 4)
	leader.change("r3 r4")
	c.work(1)
	c.deliver(2, 3, 4)
	c.work(2, 3, 4)
	c.deliver(1)
	// This command commits after the joint configuration, and before its end.
	must(0, leader.Propose([]byte("a")))
	c.handle(leader, leader.Ready())
	c.deliver(2, 3, 4)
	c.work(2, 3, 4)
	c.deliver(1)
	expectPanic(t, "can't leave a non-joint config", func() { c.settle(1, 2, 3, 4) })
}

func TestCampaignDuringSnapshot(t *testing.T) {
	c := newCluster(1, 2, 3)
	must(0, c.elect(1, 2, 3).Propose([]byte("a")))
	c.settle(1, 2)
	c.sendSnapshot()
	expectPanic(t, "unexpected error getting unapplied entries", func() {
		for tick := 0; tick < 2*timeoutTicks; tick++ {
			c.servers[3].Tick()
		}
	})
}

func TestCampaignWithOldVoters(t *testing.T) {
	c := newCluster(1, 2, 3)
	old := c.elect(1, 2, 3)
	for _, step := range []string{"r2", "r3", "v2", "v3"} {
		old.change(step)
		c.settle(1, 2, 3)
		old.Tick()
		c.settle(1, 2, 3)
		if step == "r3" {
			old.config.Applied = old.Status().Applied
			must(old.store.CreateSnapshot(old.config.Applied, old.members, nil))
		}
	}
	// Server 1 restarts from a snapshot in which it is the sole voter, and times out before it
	// has applied the last two changes again.
	old.restart()
	for tick := 0; tick < 2*timeoutTicks; tick++ {
		old.Tick()
	}
	must(0, old.Propose([]byte("a")))
	c.settle(1)
	rival := c.elect(2, 3)
	must(0, rival.Propose([]byte("b")))
	c.settle(2, 3)
	expect(t, "the pair of terms", []uint64{old.Status().Term, rival.Status().Term}, "[3 3]")
	expect(t, "the pair of states", []string{old.state, rival.state}, "[a b]")
}
