//go:build go1.21 && shardlab_hooks

package main

import (
	"net/rpc"
	"os"

	"shardlab/guest/probe"
)

// Only the patched library has the first two variables, so the adapter removes the second constraint.
func init() {
	os.ShardlabWatch = watchFile
	rpc.ShardlabWatch = watchCall
	probe.Turn = pauseIfSpinning
}
