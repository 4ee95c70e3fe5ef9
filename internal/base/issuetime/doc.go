// Package issuetime decides by their issue times whether one JWT may replace another.
package issuetime
