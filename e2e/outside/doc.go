// Package outside runs test suites that others have written in a guest that moves all the time, and in one that stays. Their results must agree.
package outside
