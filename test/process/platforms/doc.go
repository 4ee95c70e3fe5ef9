// Package platforms tests the README's uses in a way that every operating system can run: without a shell, links or
// Unix signals. "bash .ci/run windows arm64" runs it under Wine and qemu-user.
//
// The unit chart sets TRELLIS_TEST_RELEASED_CHART, the folder of the last release's Helm chart. A test then installs it
// on a Kubernetes control plane without nodes, and upgrades it.
package platforms
