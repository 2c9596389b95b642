package main

import "testing"

// sendSnapshot lets server 1 send a snapshot to server 3, which takes no Ready meanwhile.
func (c *cluster) sendSnapshot() {
	leader := c.servers[1]
	leader.compact()
	leader.ReportUnreachable(3)
	must(0, leader.Propose([]byte("x")))
	c.work(1)
	c.deliver(3)
}

func TestChangeAfterSnapshot(t *testing.T) {
	c := newCluster(1, 2, 3, 4)
	leader, slow := c.elect(1, 2, 3, 4), c.servers[3]
	leader.change("l4")
	for _, receivers := range [][]uint64{{2, 3}, {1}, {2, 3}} {
		c.work(1, 2, 3)
		c.deliver(receivers...)
	}
	// The application takes long for this Ready. Like Node, it goes on with messages.
	ready := slow.Ready()
	expect(t, "the number of committed entries", len(ready.CommittedEntries), "1")
	leader.change("v4")
	c.settle(1, 2)
	c.sendSnapshot()
	c.handle(slow, ready)
	c.settle(1, 2, 3, 4)

	expect(t, "whether it has caught up", slow.Status().Applied == leader.Status().Applied, "true")
	expect(t, "the voters of the leader", leader.Status().Config.Voters, "(1 2 3 4)")
	expect(t, "the voters of the follower", slow.Status().Config.Voters, "(1 2 3)")
}
