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
