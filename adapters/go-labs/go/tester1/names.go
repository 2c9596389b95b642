//go:build go1.21

package tester

// What solutions use of the tester.

import (
	"os"
	"strconv"
	"time"

	"6.5840/labrpc"
)

// Tgid is the id of a group.
type Tgid int

const GRP0 = Tgid(0)

// ElectionLimit stands for RaftElectionTimeout of the course's tests.
const ElectionLimit = time.Second

// ShardlabFirstID is where the global counters of this process begin.
var ShardlabFirstID, _ = strconv.Atoi(os.Getenv("SHARDLAB_FIRST_ID"))

// IService is an object that handles calls. shardlab never calls Kill.
type IService interface{ Kill() }

// TesterClnt is a parameter of the servers of 2026, which they do not need.
type TesterClnt struct{}

var (
	MaxRaftState        = -1
	UseRaftStateMachine = false
)

func ServerName(gid Tgid, i int) string {
	return "server-" + strconv.Itoa(int(gid)) + "-" + strconv.Itoa(i)
}

// Clnt is the access of one client to all servers.
type Clnt struct {
	end func(server string) *labrpc.ClientEnd
}

// ShardlabClnt is for the adapter.
func ShardlabClnt(end func(server string) *labrpc.ClientEnd) *Clnt { return &Clnt{end} }

// Call returns false if the request or the reply is lost.
func (c *Clnt) Call(server, method string, args any, reply any) bool {
	return c.end(server).Call(method, args, reply)
}
