// Counts the large pieces of memory that a thread asks for. A program that links this has a `malloc`
// of its own in place of the system's: for the simulator and its tests alone.
#ifndef APUS_CALLOCATIONS_H
#define APUS_CALLOCATIONS_H

#include <stdint.h>

// Bytes in all pieces of at least 32 KiB that the calling thread has asked for. Smaller ones do not
// count: the language's runtime makes tables of its own as they are first needed.
uint64_t apus_large_allocations(void);

void apus_set_large_allocations(uint64_t bytes);

#endif
