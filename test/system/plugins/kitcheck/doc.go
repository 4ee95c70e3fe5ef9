// Package kitcheck checks a driver that behaves like package probe, in any language and runtime.
package kitcheck
