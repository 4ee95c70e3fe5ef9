package state

import "strings"

// indexNode is a trie of retained messages, with one level per token of their subjects.
type indexNode struct {
	message  *retainedMessage
	children map[string]*indexNode
}

// set stores the message of a subject, or removes it if m is nil. It returns the previous one.
func (n *indexNode) set(name string, m *retainedMessage) (previous *retainedMessage) {
	token, rest, more := strings.Cut(name, ".")
	child := n.children[token]
	if child == nil {
		if m == nil {
			return nil
		}
		child = new(indexNode)
		put(&n.children, token, child)
	}
	if more {
		previous = child.set(rest, m)
	} else {
		previous = child.message
		child.message = m
	}
	if child.message == nil && len(child.children) == 0 {
		delete(n.children, token)
	}
	return previous
}

// appendMatches appends the messages that a filter matches. As in MQTT, a final ">" also matches its parent level.
func (n *indexNode) appendMatches(list []*retainedMessage, filter string) []*retainedMessage {
	token, rest, more := strings.Cut(filter, ".")
	descend := func(child *indexNode) {
		if more {
			list = child.appendMatches(list, rest)
		} else if child.message != nil {
			list = append(list, child.message)
		}
	}
	switch token {
	case ">":
		if n.message != nil {
			list = append(list, n.message)
		}
		for _, child := range n.children {
			list = child.appendMatches(list, ">")
		}
	case "*":
		for _, child := range n.children {
			descend(child)
		}
	default:
		if child := n.children[token]; child != nil {
			descend(child)
		}
	}
	return list
}
