// Package distant runs the tests of a package on a database that is 2 ms away.
//
// If TRELLIS_TEST_DATABASE is postgres or mysql, each server of package test/kit/server that has a store_dir and no
// storage block keeps its streams there. A test then also fails if its server logs trouble with the store. Inside
// vnet.Test the delay takes real time, but no virtual time.
package distant
