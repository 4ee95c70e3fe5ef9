// Package nanotime does saturating arithmetic on times kept as Unix nanoseconds. Clients may ask for deadlines
// centuries away, which must not wrap around into the past.
package nanotime
