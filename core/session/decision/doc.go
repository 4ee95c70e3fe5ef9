// Package decision holds what a connection remembers of the authorizers' answers about its subjects, and the queue in
// which questions wait for an authorizer.
//
// Package session asks the questions, and plugins/host passes them through the chain. Each yes is a lease of its own in
// package lease. So a changed key repeats only the questions that have read it, and a backend's pace counts questions.
//
// A question that meets an outage waits in the same queue as those leases. Its connection stops reading meanwhile: a
// client would never repeat a refused subscription, and closing the connection would end its other subscriptions.
//
// # Order
//
// If the connections of a crowd took turns, all would reach their clients' timeout together, and lose their answers. So
// a connection asks the questions that it knows as a [Batch], and the [Queue] finishes the batches that have begun
// before it begins another. A batch gets at most half of the calls, and single questions get every other call.
//
// # Suspects
//
// A call cannot be interrupted, so a subject that hangs must never get all of them. A subject or user has half of the
// calls until one of them was good. A call that fails or is slow makes that question suspect. If that happens to two
// users in a row, all questions about the subject are suspect, and the same holds for a user with two subjects. One
// good call ends the suspicion. All suspects together get half of the calls, and package lease paces them apart.
// While every call succeeds slowly, the suspects get all calls but one.
package decision
