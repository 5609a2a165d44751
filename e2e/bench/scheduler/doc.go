// Command vzbenchsched measures the scheduler beside Ganeti's hbal and hail.
//
// "quality" plans each of a set of clusters with the program that users have, and lets a referee that shares no code with the planner judge
// the plans beside hbal's: the score within hbal's budget, and the memory that it takes to reach hbal's score.
//
// "scheduler" measures speed: placements per second, and the time and memory of plans. Times are CPU time of the process: other work on
// the machine doesn't change them much, and the planner uses one thread. Each measurement runs in a process of its own, so that its peak
// memory is its own, too. hbal and hail run on the same clusters in the same run, as far as they come in the time given.
package main
