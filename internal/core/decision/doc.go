// Package decision holds what a connection remembers of the authorizers' answers about its subjects.
//
// Package session asks the questions, and plugins/host passes them through the chain. Each yes is a lease of its own in
// package lease. So a changed key repeats only the questions that have read it, and a backend's pace counts questions.
//
// A question that meets an outage waits in the same queue as those leases. Its connection stops reading meanwhile: a
// client would never repeat a refused subscription, and closing the connection would end its other subscriptions.
package decision
