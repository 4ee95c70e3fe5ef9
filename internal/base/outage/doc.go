// Package outage tells a backend that cannot answer now from one that has given a verdict.
package outage
