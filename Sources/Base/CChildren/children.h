// What the files of this target share. Each includes it first.
#ifndef APUS_CHILDREN_H
#define APUS_CHILDREN_H

#include "../CPlatform/system.h"
#include "cchildren.h"

// The signals of apus_catch_parent_signals. The list ends with 0.
extern const int apus_parent_signals[];

// A process that ignores SIGCHLD is not told how its children ended.
void apus_keep_exit_codes(void);

#endif
