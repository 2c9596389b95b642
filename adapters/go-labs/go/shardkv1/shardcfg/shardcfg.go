// Package shardcfg has the configurations of lab 5. A student's checkout keeps its own.
package shardcfg

import (
	"encoding/json"
	"hash/fnv"

	tester "6.5840/tester1"
)

const (
	NShards = 12
	Gid1    = tester.Tgid(1)
)

type ShardConfig struct {
	Num    int
	Shards [NShards]tester.Tgid
	Groups map[tester.Tgid][]string
}

func Key2Shard(key string) int {
	hash := fnv.New32a()
	hash.Write([]byte(key))
	return int(hash.Sum32() % NShards)
}

func (c *ShardConfig) ServersOf(shard int) []string { return c.Groups[c.Shards[shard]] }

func (c *ShardConfig) String() string {
	text, err := json.Marshal(c)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// FromString returns configuration 0 for an empty text.
func FromString(text string) *ShardConfig {
	config := &ShardConfig{}
	if err := json.Unmarshal([]byte(text), config); err != nil && text != "" {
		panic(err)
	}
	return config
}
