// Package corpus holds today's broker and today's plugins against plugins and brokers of earlier versions: README.md says how. It has tests only.
package corpus
