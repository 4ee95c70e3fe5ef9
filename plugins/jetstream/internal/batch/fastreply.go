package batch

import (
	"bytes"
	"math"
	"strconv"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// fastSuffix ends the reply subject of every message of a fast batch.
const fastSuffix = ".$FI"

// defaultAckEvery is the ack interval, in messages, of a batch that requests no valid one.
const defaultAckEvery = 10

// operation is the role of a message in a fast batch. The values are those on the wire.
type operation int

const (
	opStart     operation = iota // the first message
	opAppend                     // a further message
	opCommit                     // the last message
	opCommitEnd                  // not stored: the previous message was the last
	opPing                       // not stored: asks for the batch's progress
)

// fastReply is the parsed reply subject of a message of a fast batch:
//
//	<inbox>.<id>.<ack interval>.<gap mode: ok or fail>.<sequence>.<operation>.$FI
type fastReply struct {
	id        []byte
	ackEvery  uint64 // most messages between two acks
	allowGaps bool   // the batch continues after a missing or rejected message
	seq       uint64 // in the batch, from 1
	op        operation
}

// IsFast reports whether a reply subject marks its message as part of a fast batch.
func IsFast(reply []byte) bool { return bytes.HasSuffix(reply, []byte(fastSuffix)) }

// parseFastReply parses a reply subject for which IsFast is true.
func parseFastReply(reply []byte) (r fastReply, err error) {
	rest := reply[:len(reply)-len(fastSuffix)]
	var tokens [5][]byte // from the end
	for i := range tokens {
		dot := bytes.LastIndexByte(rest, '.')
		if dot < 0 {
			return r, api.ErrBatchPublishInvalidPattern
		}
		tokens[i], rest = rest[dot+1:], rest[:dot]
	}
	op, seq, gapMode, ackEvery := tokens[0], tokens[1], tokens[2], tokens[3]
	r.id, r.ackEvery, r.allowGaps = tokens[4], defaultAckEvery, string(gapMode) == "ok"
	if n, err := strconv.ParseInt(subject.View(ackEvery), 10, 64); err == nil && n > 0 {
		r.ackEvery = uint64(min(n, math.MaxUint16))
	}
	r.seq, err = strconv.ParseUint(subject.View(seq), 10, 64)
	if err != nil || len(op) != 1 || op[0] < '0' || op[0] > '4' || !r.allowGaps && string(gapMode) != "fail" {
		return r, api.ErrBatchPublishInvalidPattern
	}
	r.op = operation(op[0] - '0')
	switch first := r.seq == 1; {
	case r.seq == 0, r.op == opStart && !first, (r.op == opAppend || r.op == opCommitEnd) && first:
		return r, api.ErrBatchPublishInvalidPattern
	case len(r.id) > maxIDLength:
		return r, api.ErrBatchPublishInvalidBatchID
	}
	return r, nil
}

// stores reports whether the message is meant to be stored.
func (r *fastReply) stores() bool { return r.op <= opCommit }
