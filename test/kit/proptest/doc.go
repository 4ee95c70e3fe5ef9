// Package proptest runs property tests with a fixed seed, and without writing failures into the checkout.
//
// RAPID_SEED or -rapid.seed selects another seed. ".ci/run search" draws a new one and prints it.
package proptest
