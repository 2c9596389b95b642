//go:build prevote

package controls

import (
	"testing/synctest"

	"github.com/hashicorp/raft"
)

const hasPreVote = true

func (s *server) restartWithoutPreVote() {
	// Shutdown alone leaves the transport open.
	s.Shutdown()
	synctest.Wait()
	s.config.PreVoteDisabled = true
	s.start()
}

func (n *network) RequestPreVote(id raft.ServerID, to raft.ServerAddress,
	in *raft.RequestPreVoteRequest, out *raft.RequestPreVoteResponse) error {
	return n.send(id, in, func() error { return n.InmemTransport.RequestPreVote(id, to, in, out) })
}
