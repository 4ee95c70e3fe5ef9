package engine

import "context"

// Front is the former name of Frontend.
//
// Deprecated: Use [Frontend].
type Front = Frontend

// Absent is the former name of OfflineStream.
//
// Deprecated: Use [OfflineStream].
type Absent = OfflineStream

// Bookmark is the former name of SourceOffset.
//
// Deprecated: Use [SourceOffset].
type Bookmark = SourceOffset

// Found is the former name of LookupResult.
//
// Deprecated: Use [LookupResult].
type Found = LookupResult

// Answer is the former name of Acknowledgement.
//
// Deprecated: Use [Acknowledgement].
type Answer = Acknowledgement

// AnswerKind is the former name of AckKind.
//
// Deprecated: Use [AckKind].
type AnswerKind = AckKind

// Settlement is the former name of AckResult.
//
// Deprecated: Use [AckResult].
type Settlement = AckResult

// Unsettled is the former name of UnackedMessage.
//
// Deprecated: Use [UnackedMessage].
type Unsettled = UnackedMessage

// Veil is the former name of LabelHash.
//
// Deprecated: Use [LabelHash].
func Veil(label string) string { return LabelHash(label) }

// Found is the former name of Recovered.
//
// Deprecated: Use [Engine.Recovered].
func (e *Engine) Found() []*Stream { return e.Recovered() }

// Absent is the former name of Offline.
//
// Deprecated: Use [Engine.Offline].
func (e *Engine) Absent() []OfflineStream { return e.Offline() }

// Veiled is the former name of OfflineEncrypted.
//
// Deprecated: Use [Engine.OfflineEncrypted].
func (e *Engine) Veiled(n Name) (store string, ok bool) { return e.OfflineEncrypted(n) }

// AppendHere is the former name of AppendInline.
//
// Deprecated: Use [Stream.AppendInline].
func (s *Stream) AppendHere(b *Batch, release func()) { s.AppendInline(b, release) }

// Bookmark is the former name of SourceOffset.
//
// Deprecated: Use [Stream.SourceOffset].
func (s *Stream) Bookmark(ctx context.Context, name string) (SourceOffset, error) {
	return s.SourceOffset(ctx, name)
}

// KeepBookmarks is the former name of KeepSourceOffsets.
//
// Deprecated: Use [Stream.KeepSourceOffsets].
func (s *Stream) KeepBookmarks(names []string) { s.KeepSourceOffsets(names) }

// Take is the former name of Fetch.
//
// Deprecated: Use [Consumer.Fetch].
func (c *Consumer) Take(ctx context.Context, limit int, p *Page) error { return c.Fetch(ctx, limit, p) }

// Settle is the former name of Acknowledge.
//
// Deprecated: Use [Consumer.Acknowledge].
func (c *Consumer) Settle(a Acknowledgement, durable func(error)) AckResult {
	return c.Acknowledge(a, durable)
}

// Buried is the former name of DeadLettered.
//
// Deprecated: Use [Consumer.DeadLettered].
func (c *Consumer) Buried(seq uint64) { c.DeadLettered(seq) }

// Repeat is the former name of RedeliverPending.
//
// Deprecated: Use [Consumer.RedeliverPending].
func (c *Consumer) Repeat() { c.RedeliverPending() }
