package controls

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestTransferNeverEnds(t *testing.T) {
	cluster(t, 3, 100, func(t *testing.T, s []*server) {
		// Entries for the successor are slow, while heartbeats arrive.
		arrive := make(chan struct{})
		s[0].sendBy(func(to *server, request any, deliver func() error) error {
			if it, ok := request.(*raft.AppendEntriesRequest); ok && to == s[2] && len(it.Entries) > 0 {
				<-arrive
			}
			return deliver()
		})
		s[0].propose("a")
		for attempt := 0; attempt < 2; attempt++ {
			err := s[0].LeadershipTransferToServer(s[2].id, s[2].address()).Error()
			expect(t, "the transfer", err.Error(), "leadership transfer timeout")
			time.Sleep(time.Second)
		}
		s[1].campaign()
		close(arrive)
		s[0].campaign()
		time.Sleep(5 * timeout)
		expect(t, "the role", s[0].State(), raft.Leader)
		expect(t, "a command", s[0].Apply(nil, 0).Error(), raft.ErrLeadershipTransferInProgress)
	})
}

func TestHeartbeatLowersTerm(t *testing.T) {
	cluster(t, 3, 100, func(t *testing.T, s []*server) {
		s[2].restartWithoutPreVote()
		// Later releases protect the campaign of a transfer, so this one follows a timeout.
		connect(s[:2], s[2:])
		s[2].disk.latency.Store(int64(1500 * time.Millisecond))
		for s[2].State() != raft.Candidate {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(900 * time.Millisecond)
		// A heartbeat of the old term arrives while the candidate writes the new one.
		heartbeat := &raft.AppendEntriesRequest{Term: 2, Leader: []byte(s[0].id)}
		go s[2].network.fastPath(raft.RPC{Command: heartbeat, RespChan: make(chan raft.RPCResponse, 1)})
		for _, term := range []uint64{3, 2} {
			time.Sleep(time.Second)
			expect(t, "the stored term", must(s[2].disk.GetUint64([]byte("CurrentTerm"))), term)
		}
	})
}

func TestVerifyCountsOldReplies(t *testing.T) {
	cluster(t, 3, 100, func(t *testing.T, s []*server) {
		connect(s[:1], s[1:])
		s[0].sendBy(func(_ *server, _ any, deliver func() error) error {
			defer time.Sleep(10 * time.Second)
			return deliver()
		})
		time.Sleep(time.Second)
		// From now on, no request of the old leader arrives.
		connect(s[:1])
		s[1].campaign()
		must(0, s[1].Apply([]byte("a"), 0).Error())
		expect(t, "the verification", s[0].VerifyLeader().Error(), nil)
		expect(t, "the state that it confirms", s[0].service.state(), "")
	})
}

func TestVerifyCountsNonvoters(t *testing.T) {
	cluster(t, 4, 100, func(t *testing.T, s []*server) {
		must(0, s[0].DemoteVoter(s[1].id, 0, 0).Error())
		time.Sleep(time.Second)
		connect(s[:2], s[2:])
		s[2].campaign()
		must(0, s[2].Apply([]byte("a"), 0).Error())
		expect(t, "the verification", s[0].VerifyLeader().Error(), nil)
		expect(t, "the state that it confirms", s[0].service.state(), "")
	})
}

func TestDeposedLeaderReplicates(t *testing.T) {
	cluster(t, 5, 100, func(t *testing.T, s []*server) {
		// The leader backs off from the last server, with an entry that no other server has.
		connect(s[:1], s[1:4], s[4:])
		s[0].propose("x")
		time.Sleep(retried)
		connect(s[:4])
		s[0].sendBy(func(to *server, _ any, deliver func() error) error {
			if to != s[4] || s[0].State() == raft.Leader {
				return errLost
			}
			return deliver()
		})
		s[1].campaign()
		time.Sleep(retried)
		stats := s[4].Stats()
		expect(t, "the term of the follower", stats["term"], "2")
		expect(t, "the term of its last entry", stats["last_log_term"], "3")
	})
}

func TestLeaderIgnoresLaterTerm(t *testing.T) {
	cluster(t, 3, 100, func(t *testing.T, s []*server) {
		s[2].restartWithoutPreVote()
		connect(s[:2], s[2:])
		must(0, s[0].RemoveServer(s[2].id, 0, 0).Error())
		time.Sleep(15 * timeout)
		// Only the replies of the removed server show its term.
		connect(s)
		connect(s[2:])
		s[0].AddNonvoter(s[2].id, s[2].address(), 0, 0)
		time.Sleep(time.Second)
		for _, term := range []string{"2", "3", "4", "5"} {
			expect(t, "the role", s[0].State(), raft.Follower)
			expect(t, "the term", s[0].Stats()["term"], term)
			s[0].campaign()
		}
	})
}

func TestLateTimeoutNow(t *testing.T) {
	cluster(t, 3, 100, func(t *testing.T, s []*server) {
		late := make(chan func() error, 1)
		s[0].sendBy(func(_ *server, request any, deliver func() error) error {
			if _, ok := request.(*raft.TimeoutNowRequest); ok {
				late <- deliver
				return errLost
			}
			return deliver()
		})
		s[0].LeadershipTransferToServer(s[2].id, s[2].address())
		time.Sleep(time.Second)
		expect(t, "the late requests", len(late), 1)
		s[1].campaign()
		expect(t, "the next leader", s[1].State(), raft.Leader)
		must(0, (<-late)())
		time.Sleep(time.Second)
		expect(t, "the next leader after the request", s[1].State(), raft.Follower)
	})
}

func TestTornVote(t *testing.T) {
	cluster(t, 5, 100, func(t *testing.T, s []*server) {
		// The third server has last voted for the first, which lacks a committed command.
		connect(s[2:3], []*server{s[0], s[1], s[3], s[4]})
		s[1].campaign()
		connect(s[:1], s[1:4], s[4:])
		must(0, s[1].Apply([]byte("a"), 0).Error())
		// It crashes between the two writes of its vote in term 4.
		connect(s[2:3], []*server{s[1], s[3]})
		s[2].disk.losesCandidate.Store(true)
		s[2].campaign()
		must(0, s[2].Shutdown().Error())
		s[2].disk.losesCandidate.Store(false)
		s[2].start()
		connect([]*server{s[0], s[2], s[4]})
		s[0].campaign()
		expect(t, "the role", s[0].State(), raft.Leader)
		s[0].propose("b")
		expect(t, "the state of the old leader", s[1].service.state(), "a")
		expect(t, "the state of the new leader", s[0].service.state(), "b")
	})
}
