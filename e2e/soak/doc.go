// Command vzsoak lets a real cluster suffer for as long as one likes: containers are migrated and nodes evacuated at random while agents are killed and paused,
// hosts lose their power with all that they had not synced, links are cut, and leading masters die. It then says what was done, how long a
// client had to wait at most, and whether a promise was broken.
//
// What judges:
//
//   - the program in each container and its client (e2e/workload): memory, a synced ledger, and a connection with numbered requests;
//   - a rest every few minutes, in which everything is repaired: then there has to be one copy of each container, running where the records say,
//     with nothing left of any migration, and `verify` content;
//   - a failover to a replica after each rest: the old copy must be dead before the new one runs, and whatever a client saw lost must be in a kept copy;
//   - what masters and agents have logged, which the model of migrations has to accept as possible (model/trace);
//   - clients that write and read records all the while, whose history has to be linearizable (porcupine), with no acknowledged write lost.
//
// The choice of what is done next follows from -seed; what comes of it does not.
package main
