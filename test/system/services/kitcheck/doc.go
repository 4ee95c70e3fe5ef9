// Package kitcheck checks a transform that behaves like package probe, in any language and runtime.
package kitcheck
