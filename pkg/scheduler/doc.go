// Package scheduler decides where containers are: placement, rebalancing, evacuation and what-if, on one model and one objective. Pure
// functions over plain structs: no store, no clock, no I/O, so a decision can be tested, repeated, asked for beforehand, and checked again
// inside the transaction that carries it out.
//
//	Snapshot -> Model -> Place, PlaceBatch, Check, Explain
//	                  -> Balance, Evacuate            -> Plan
//	                  -> Capacity, Lose
//
// The [Objective] has four parts, compared one after the other: hard debt, heat, missed preferences, spread. What a placement or a move does to it is computed
// from the two nodes that it touches. docs/design/planning.md has the formulas, and how a plan is found.
package scheduler
