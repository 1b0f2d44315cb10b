// Nothing is declared here. The linker uses this target's functions in place of the C library's.
