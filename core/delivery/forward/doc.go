// Package forward reads the destination of a forwarding consumer. The check of a configuration, the check of its
// creator's permissions and the consumer itself must agree on the subjects that it stands for.
package forward
