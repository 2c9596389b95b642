// Releases with pre-vote have these faults. In 1.1.2, the same steps must end with a leader.

package controls

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func expectDeadlock(t *testing.T, majority []*server) {
	t.Helper()
	connect(majority)
	time.Sleep(50 * timeout)
	leads := slices.ContainsFunc(majority, func(s *server) bool { return s.State() == raft.Leader })
	expect(t, "the lack of a leader", !leads, hasPreVote)
}

func TestRemovedLeaderCannotCampaign(t *testing.T) {
	cluster(t, 2, 100, func(t *testing.T, s []*server) {
		connect(s[:1], s[1:])
		s[0].RemoveServer(s[0].id, 0, 0)
		time.Sleep(3 * timeout)
		expectDeadlock(t, s)
	})
}

func TestUnknownCandidateIsRefused(t *testing.T) {
	cluster(t, 4, 100, func(t *testing.T, s []*server) {
		leader, replaced, lagging, added := s[0], s[1], s[2], s[3]
		must(0, leader.RemoveServer(added.id, 0, 0).Error())
		time.Sleep(time.Second)
		connect([]*server{leader, replaced, added}, []*server{lagging})
		must(0, leader.AddVoter(added.id, added.address(), 0, 0).Error())
		must(0, leader.RemoveServer(replaced.id, 0, 0).Error())
		connect([]*server{leader}, []*server{replaced})
		expectDeadlock(t, []*server{lagging, added})
	})
}
