// Package origin records the subjects that a message was copied from.
//
// Transforms select messages by subject, so a copy on another subject would escape them. Deliver transforms run on the
// reader's server, perhaps long after the copy was made, so its origins travel and are stored in its header. Export,
// import and deliver transforms select a copy by each origin, as well as by its own subject.
//
// An origin makes a transform run, and a transform may decrypt or look up keys. So a client's message loses the
// origins that would have that effect.
package origin
