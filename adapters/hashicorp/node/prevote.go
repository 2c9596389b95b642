//go:build prevote

// Both sides of a pre-vote, which the library has since 1.7.0.

package main

import (
	"os"

	"github.com/hashicorp/raft"
)

// Otherwise the library would silently do without pre-votes.
var _ raft.WithPreVote = (*transport)(nil)

func configurePreVote(config *raft.Config) {
	config.PreVoteDisabled = os.Getenv("pre_vote") != "1"
}

func (t *transport) RequestPreVote(to raft.ServerID, _ raft.ServerAddress,
	request *raft.RequestPreVoteRequest, reply *raft.RequestPreVoteResponse) error {
	n := (<-ask(frameRequest, nil, number(string(to)), methodPreVote, request.Term,
		request.LastLogIndex, request.LastLogTerm, 0)).Numbers
	if len(n) == 0 {
		return errNoReply
	}
	reply.Term, reply.Granted = n[0], n[1] == 1
	return nil
}

func decodePreVote(from *sender, n []uint64) any {
	return &raft.RequestPreVoteRequest{RPCHeader: from.header,
		Term: n[0], LastLogIndex: n[1], LastLogTerm: n[2]}
}

func replyToPreVote(id uint64, response any) {
	it := response.(*raft.RequestPreVoteResponse)
	tell(frameReply, nil, id, it.Term, bit(it.Granted), min(it.Term, *watcher.term))
}
