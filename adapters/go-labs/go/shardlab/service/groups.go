//go:build go1.21

package main

// Translates between the names of servers and their numbers.

import (
	"strconv"
	"strings"

	"6.5840/labrpc"
	tester "6.5840/tester1"
)

// The servers of the first group have the gid 0. The gids of the others count from firstGid.
var groupSize, firstGid int

func gidOf(server int) int {
	if server < groupSize {
		return 0
	}
	return firstGid + server/groupSize - 1
}

func nameOf(server int) string {
	return tester.ServerName(tester.Tgid(gidOf(server)), server%groupSize)
}

// numberOf returns -1 for a name that no server can have.
func numberOf(name string) int {
	group, index, _ := strings.Cut(strings.TrimPrefix(name, "server-"), "-")
	gid, _ := strconv.Atoi(group)
	number, _ := strconv.Atoi(index)
	if gid != 0 {
		number += (gid - firstGid + 1) * groupSize
	}
	if number < 0 || nameOf(number) != name {
		return -1
	}
	return number
}

func endsOf(caller uint64) func(string) *labrpc.ClientEnd {
	return func(name string) *labrpc.ClientEnd { return labrpc.Ends(caller, numberOf(name), 1)[0] }
}
