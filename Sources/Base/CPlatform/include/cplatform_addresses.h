// IP addresses as text. These calls reach no network.
#ifndef APUS_CPLATFORM_ADDRESSES_H
#define APUS_CPLATFORM_ADDRESSES_H

#include <stddef.h>
#include <stdint.h>

// Between a numeric address and its 4 or 16 bytes. They return whether it is one.
_Bool apus_parse_ip(const char *text, uint8_t *bytes, size_t count);
_Bool apus_format_ip(const uint8_t *bytes, size_t count, char *text, size_t size);

#endif
