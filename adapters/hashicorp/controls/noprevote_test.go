//go:build !prevote

package controls

const hasPreVote = false

func (s *server) restartWithoutPreVote() {}
