package session

import (
	"cmp"
	"strings"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// NewRequest describes an operation of a user to the authorizers.
func NewRequest(a *auth.Attempt, id *auth.Identity, k decision.Key) *auth.Request {
	r := &auth.Request{
		Action: k.Action, Subject: k.Subject, Wildcard: subject.HasWildcard(k.Subject), Queue: k.Queue,
		User: userName(id), Account: cmp.Or(id.Account, account.Default), Tags: id.Tags, ClientID: a.ClientID(),
	}
	if r.ClientID != "" {
		r.Topic = topicOf(k)
	}
	return r
}

// topicEscapes reverses the escapes in a token that was a level of a topic. A single slash is an empty level.
var topicEscapes = strings.NewReplacer("//", ".", "/%20", " ", "/", "")

// topicOf returns the MQTT topic of a publish, or the filter of a subscription.
func topicOf(k decision.Key) string {
	levels := strings.Split(k.Subject, ".")
	for i, token := range levels {
		switch {
		case k.Action == auth.Subscribe && token == "*":
			levels[i] = "+"
		case k.Action == auth.Subscribe && token == ">":
			levels[i] = "#"
		default:
			levels[i] = topicEscapes.Replace(token)
		}
	}
	return strings.Join(levels, "/")
}
