// Package object is the contract between the tiered storage driver and the drivers of object stores.
//
// A [Bucket] writes whole objects, reads ranges of them, and deletes them. It needs no listing: the tiered driver
// records each key before it writes the object. Package sdk/conformance/objecttest checks a driver.
package object
