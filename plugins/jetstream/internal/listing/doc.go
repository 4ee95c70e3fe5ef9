// Package listing cuts the pages of the API's listings out of sorted maps.
package listing
