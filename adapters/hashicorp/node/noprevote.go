//go:build !prevote

// In place of prevote.go, for releases before 1.7.0. They send no such request.

package main

import "github.com/hashicorp/raft"

func configurePreVote(*raft.Config)       {}
func decodePreVote(*sender, []uint64) any { panic("this release has no pre-vote") }
func replyToPreVote(uint64, any)          { panic("this release has no pre-vote") }
