// Package maintenance tests evacuate, restore and rolling with the built programs and real containers. It needs root.
package maintenance
