//go:build go1.21

package main

import (
	"6.5840/shardlab/link"
	"shardlab/guest"
	"shardlab/guest/probe"
)

// A disk passes the saves of one persister to the laboratory. The persister's lock guards it.
type disk struct{ content []byte }

func (*disk) BeforeSave() { link.Yield("before it executes", "Save") }

func (d *disk) Save(state, snapshot []byte) {
	site := link.Locate(probe.Caller())
	d.content = append(append(d.content[:0], state...), snapshot...)
	guest.Send(link.Save, d.content, uint64(len(state)), site)
}
