// Package transforms runs the configured transforms on messages.
//
// It resolves a configuration to transform drivers ([NewPlan]), and manages the life cycle of their transformers. It
// validates each transformer's output against the driver's description, the subjects that it may emit, and the broker's
// reserved subjects.
//
// A transformer opened with one set of settings is a generation, and is immutable. A reload opens the new generations
// beside the old ones and replaces the broker's pipeline atomically. Each old generation is closed when no message uses
// it any more.
//
// A [Shadow] run and a tap watch a transform. They add their own stages to the pipeline while they run, so other
// messages pay nothing for them. A shadow run records the installed version's real results instead of calling it
// again, because that version may have state or effects.
//
// A transform's publications travel in its answer, so a failed call has sent nothing, and every caller but the pipeline
// can show them without sending them. The pipeline passes them to a queue for the account, as it does with the copies
// of rejected messages. Both have the same mark, which ends every chain after one step, also on other servers.
//
// server/node creates and reloads [Transforms]; core/broker calls the transformers.
//
// A transformer marks a change by a call such as WithPayload, not by a non-nil slice, because a redaction to nothing
// must not pass the original on.
//
// # Floods
//
// If a client publishes faster than a process plugin answers, several of its batches share one request. coalesce.go
// sizes the request by the plugin's pace, so a slow plugin gets single batches. While the plugin works, package
// delivery passes on the results of the previous request and reads ahead, unless package pacing finds a receiver
// congested.
//
// A batch that fails ends the request, and the failure is handled before the driver sees a later message of that
// client. A crash or a hang loses the results of the whole request, whose batches are then sent again one at a time.
package transforms
