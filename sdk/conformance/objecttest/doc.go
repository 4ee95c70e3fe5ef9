// Package objecttest checks that an object driver keeps the contract of package sdk/storage/object.
package objecttest
