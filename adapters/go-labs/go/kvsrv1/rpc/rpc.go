// Package rpc has the messages of the stores. A student's checkout keeps its own.
package rpc

type (
	Err      string
	Tversion uint64
)

const (
	OK             Err = "OK"
	ErrNoKey       Err = "ErrNoKey"
	ErrVersion     Err = "ErrVersion"
	ErrMaybe       Err = "ErrMaybe"
	ErrWrongLeader Err = "ErrWrongLeader"
	ErrWrongGroup  Err = "ErrWrongGroup"
)

type GetArgs struct{ Key string }

type PutArgs struct {
	Key, Value string
	Version    Tversion
}

// Reply answers both calls.
type Reply struct {
	Err     Err
	Value   string
	Version Tversion
}
