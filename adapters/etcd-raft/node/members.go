// The library logs changes of the membership, and the checks need their results. This file computes
// them without the library, so the checks can compare both.

package main

import (
	"fmt"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/raft/raftpb"
)

// In members, each set has a bit for each server.
type members struct {
	// The entry that has made them.
	index                                    uint64
	voters, outgoing, learners, nextLearners uint64
	// The library ends this joint configuration.
	leavesByItself bool
}

func membersOf(it *pb.ConfState) members {
	return members{voters: setOf(it.Voters), outgoing: setOf(it.VotersOutgoing),
		learners: setOf(it.Learners), nextLearners: setOf(it.LearnersNext),
		leavesByItself: get(it.AutoLeave)}
}

func (m members) hasVoter(id uint64) bool {
	return (m.voters|m.outgoing)&(1<<id) != 0
}

func (m members) after(index uint64, change *pb.ConfChangeV2) members {
	if len(change.Changes) == 0 {
		return members{index: index, voters: m.voters, learners: m.learners | m.nextLearners}
	}
	if transition := get(change.Transition); transition != pb.ConfChangeTransitionAuto {
		m.outgoing, m.leavesByItself = m.voters, transition == pb.ConfChangeTransitionJointImplicit
	}
	// Unlike the fields of a step, its text is the same in all versions.
	for _, step := range strings.Fields(pb.ConfChangesToString(change.Changes)) {
		server := uint64(1) << must(strconv.Atoi(step[1:]))
		m.voters, m.learners = m.voters&^server, m.learners&^server
		switch step[0] {
		case 'v':
			m.voters |= server
		case 'l':
			m.learners |= server &^ m.outgoing
			m.nextLearners |= server & m.outgoing
		}
	}
	m.index = index
	return m
}

// changeOf returns nil for an entry that leaves the members as they are.
func changeOf(it entry) *pb.ConfChangeV2 {
	if get(it.Type) != pb.EntryConfChangeV2 {
		return nil
	}
	return decode(it.Data, &pb.ConfChangeV2{})
}

func proposal(transition, voters, learners, leaving uint64) *pb.ConfChangeV2 {
	steps := ""
	for kind, set := range []uint64{voters, learners, leaving} {
		for _, id := range idsOf(set) {
			steps += fmt.Sprintf(" %c%d", "vlr"[kind], id)
		}
	}
	if steps == "" {
		return &pb.ConfChangeV2{}
	}
	return &pb.ConfChangeV2{Transition: field(pb.ConfChangeTransition(transition)),
		Changes: must(pb.ConfChangesFromString(steps))}
}

func setOf(ids []uint64) (set uint64) {
	for _, id := range ids {
		set |= 1 << id
	}
	return set
}

func idsOf(set uint64) (ids []uint64) {
	for id := uint64(0); set>>id != 0; id++ {
		if set>>id&1 == 1 {
			ids = append(ids, id)
		}
	}
	return ids
}
