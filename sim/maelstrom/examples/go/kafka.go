// Logs in the service lin-kv. Each log is one list, and an offset is a position in it.

package main

// load returns nil for an absent key.
func load(n *Node, key string) (value any, ok bool) {
	reply := n.Call("lin-kv", "read", Fields{"key": key})
	return reply.Value, reply.Type != "error" || reply.Code == noSuchKey
}

// update changes a value atomically. If it returns false, the outcome is unknown.
func update(n *Node, key string, change func(any) any) bool {
	for {
		old, ok := load(n, key)
		if !ok {
			return false
		}
		if variant("no-cas") {
			reply := n.Call("lin-kv", "write", Fields{"key": key, "value": change(old)})
			return reply.Type != "error"
		}
		swap := Fields{"key": key, "from": old, "to": change(old), "create_if_not_exists": true}
		if reply := n.Call("lin-kv", "cas", swap); reply.Code != valueDiffers {
			return reply.Type != "error"
		}
	}
}

func kafka(n *Node) {
	n.On["send"] = func(m Message) Fields {
		var log []any
		extend := func(old any) any {
			log, _ = old.([]any)
			return append(log, m.Body.Msg)
		}
		if !update(n, "log "+m.Body.Key.(string), extend) {
			return Failure(timedOut)
		}
		return Fields{"offset": len(log)}
	}
	n.On["poll"] = func(m Message) Fields {
		pairs := map[string][][2]any{}
		for key, offset := range m.Body.Offsets {
			value, _ := load(n, "log "+key)
			for log, _ := value.([]any); offset < len(log); offset++ {
				pairs[key] = append(pairs[key], [2]any{offset, log[offset]})
			}
		}
		return Fields{"msgs": pairs}
	}
	n.On["commit_offsets"] = func(m Message) Fields {
		for key, offset := range m.Body.Offsets {
			raise := func(old any) any {
				committed, _ := old.(float64)
				return max(int(committed), offset)
			}
			if !update(n, "committed "+key, raise) {
				return Failure(timedOut)
			}
		}
		return Fields{}
	}
	n.On["list_committed_offsets"] = func(m Message) Fields {
		offsets := Fields{}
		for _, key := range m.Body.Keys {
			if offset, _ := load(n, "committed "+key); offset != nil {
				offsets[key] = offset
			}
		}
		return Fields{"offsets": offsets}
	}
}
