//go:build go1.21

package node

import (
	"bytes"

	"6.5840/shardlab/link"
	"shardlab/guest/probe"
)

// A Disk passes the saves of one persister to the laboratory. The persister's lock guards it.
type Disk struct{ content []byte }

// BeforeSave precedes the persister's lock, which would give an order to any two saves.
func (d *Disk) BeforeSave(state []byte) {
	link.Yield("before it executes", "Save")
	if !bytes.HasPrefix(d.content, state) {
		probe.Saving(probe.Caller())
	}
}

func (d *Disk) Save(state, snapshot []byte) {
	site := link.Locate(probe.Caller())
	d.content = append(append(d.content[:0], state...), snapshot...)
	link.Send(link.Save, d.content, uint64(len(state)), site)
}
