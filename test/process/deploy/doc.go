// Package deploy tests what is in the folder deploy, and runs the commands of the pages in docs/guides/daemon.
//
// The image's file system is made by the script that the Dockerfile calls, and run without a container engine: alone
// as the Dockerfile says, and three at a time as the rendered Helm chart and compose file say. Units and packages are
// installed under a systemd of their own in namespaces (a machine), so the host stays unchanged. That takes Linux, root
// and some tools; without them the tests are skipped with NOT TESTED.
//
// The tests that need minutes or a machine run when TRELLIS_DEPLOY is set.
//
// What needs a kernel of its own, such as a reboot or a memory limit, runs in a virtual machine: bash .ci/run vm.
// The tests named TestPods and TestDocker need Kubernetes or a Docker engine, and run inside testdata/node/node.sh:
// bash .ci/run pods.
//
// # The chart and the compose file
//
// The tests lint and render both, and validate the manifests strictly against the schemas of Kubernetes 1.25 and 1.37,
// which do not cover the PodMonitor. They check the probes, TLS, encryption, plugins, gateways, reloads, restarts and
// the import of nats-server's volumes. Package test/process/platforms checks helm install, upgrade and uninstall.
package deploy
