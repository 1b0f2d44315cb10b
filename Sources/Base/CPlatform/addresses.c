// IP addresses as text.
#include "system.h"
#include <arpa/inet.h>
#include <string.h>
#include <sys/socket.h>

// macOS would accept a zone, and a dotted number with a leading zero.
static _Bool is_strict(const char *text) {
    const char *colon = strrchr(text, ':'), *dotted = colon ? colon + 1 : text;
    if (strchr(text, '%')) return 0;
    if (!strchr(dotted, '.')) return 1;
    for (const char *digit = dotted; *digit; digit++)
        if ((digit == dotted || digit[-1] == '.') && digit[0] == '0' && digit[1] && digit[1] != '.') return 0;
    return 1;
}

_Bool apus_parse_ip(const char *text, uint8_t *bytes, size_t count) {
    return (count == 4 || count == 16) && is_strict(text) && inet_pton(count == 4 ? AF_INET : AF_INET6, text, bytes) == 1;
}

_Bool apus_format_ip(const uint8_t *bytes, size_t count, char *text, size_t size) {
    return (count == 4 || count == 16) && inet_ntop(count == 4 ? AF_INET : AF_INET6, bytes, text, (socklen_t)size);
}
