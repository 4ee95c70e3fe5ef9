// Package churn checks that routing stays right while workers, permissions and routes change.
//
// A seed draws a hub of one to three clusters, and up to two leaf clusters. Publishers that stay connected send
// numbered messages, and requests with new inboxes, through routes, gateways, leaf nodes, mappings and imports.
// Meanwhile workers come and drain, subscriptions end at their maximum, and reloads change options. Three things must
// hold:
//
//   - A subscriber or queue group that exists throughout gets each permitted message once. A subscriber gets them in
//     order.
//   - Nobody gets a message that was published after its denial had taken effect.
//   - The connections between the servers fall silent at the end.
//
// A seed fixes the servers and the steps, but not the scheduling, so a failure prints its history. This searches:
//
//	TRELLIS_SIMULATION_FIRST_SEED=1000 TRELLIS_SIMULATION_SEEDS=200 \
//		go test -tags integration ./test/uses/churn
package churn
