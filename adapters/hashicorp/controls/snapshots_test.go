package controls

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Longer than the longest backoff of a leader.
const retried = 25 * time.Second

func TestSnapshotKeepsStaleLog(t *testing.T) {
	cluster(t, 3, 2, func(t *testing.T, s []*server) {
		connect(s[:1], s[1:])
		s[0].propose("xxxxxxxxxx")
		s[1].campaign()
		s[1].propose("abcde")
		must(0, s[1].Snapshot().Error())
		s[1].propose("f")
		connect(s)
		time.Sleep(2 * retried)
		expect(t, "over 20 snapshots", s[1].network.snapshots.Load() > 20, true)
		expect(t, "the leader's state", s[1].service.state(), "abcdef")
		expect(t, "the follower's state", s[0].service.state(), "abcde")
	})
}

func TestCompactedEntryIsRejected(t *testing.T) {
	cluster(t, 3, 0, func(t *testing.T, s []*server) {
		s[0].propose("a")
		must(0, s[0].Snapshot().Error())
		must(0, s[2].Snapshot().Error())
		// The follower stores the next entry, but its reply is lost.
		s[0].sendBy(func(to *server, _ any, deliver func() error) error {
			if err := deliver(); to != s[2] {
				return err
			}
			return errLost
		})
		s[0].propose("b")
		connect(s)
		s[0].propose("c")
		time.Sleep(retried)
		expect(t, "over 20 snapshots", s[0].network.snapshots.Load() > 20, true)
		expect(t, "the leader's state", s[0].service.state(), "abc")
		expect(t, "the follower's state", s[2].service.state(), "a")
	})
}

func TestOldSnapshotIsInstalled(t *testing.T) {
	cluster(t, 4, 1, func(t *testing.T, s []*server) {
		connect(s[:3], s[3:])
		s[0].propose("abc")
		must(0, s[0].Snapshot().Error())
		// The first snapshot times out, and arrives long after the second.
		late := make(chan func() error, 1)
		s[0].sendBy(func(_ *server, request any, deliver func() error) error {
			if _, ok := request.(*raft.InstallSnapshotRequest); ok && len(late) == 0 {
				late <- deliver
				return errLost
			}
			return deliver()
		})
		time.Sleep(retried)
		expect(t, "the late requests", len(late), 1)
		must(0, s[0].RemoveServer(s[1].id, 0, 0).Error())
		s[0].propose("d")
		members := func() int { return len(s[3].GetConfiguration().Configuration().Servers) }
		expect(t, "the state before", s[3].service.state(), "abcd")
		expect(t, "the members before", members(), 3)
		must(0, (<-late)())
		expect(t, "the state after", s[3].service.state(), "abc")
		s[0].propose("e")
		expect(t, "the members after further entries", members(), 4)
	})
}

func TestOwnSnapshotOvertaken(t *testing.T) {
	cluster(t, 3, 1, func(t *testing.T, s []*server) {
		s[0].propose("a")
		s[2].service.latency.Store(int64(retried))
		own := s[2].Snapshot()
		connect(s[:2], s[2:])
		s[0].propose("bcd")
		must(0, s[0].Snapshot().Error())
		connect(s)
		time.Sleep(retried / 2)
		expect(t, "the last index before", s[2].LastIndex(), uint64(6))
		must(0, own.Error())
		expect(t, "the last index after", s[2].LastIndex(), uint64(3))
	})
}
