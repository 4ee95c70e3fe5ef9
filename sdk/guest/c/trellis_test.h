/*
 * Unit tests of a guest, compiled for this machine instead of WebAssembly. A test includes this header and then the
 * guest's source. It calls trellis_begin_answer before each of the guest's functions, and reads the answer with the
 * functions below. A guest that uses host services needs the test to define their imports, such as trellis_host.
 */
#ifndef TRELLIS_TEST_H
#define TRELLIS_TEST_H

#include <assert.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Stands in for memory.grow: returns the number of the first of some new pages, which are never freed. */
static inline uint32_t trellis_test_grow(uint32_t pages) {
    enum { page = 65536 };
    void *at = calloc((size_t)pages + 1, page);
    return at ? (uint32_t)((uintptr_t)at / page + 1) : (uint32_t)-1;
}

#define __builtin_wasm_memory_grow(memory, pages) trellis_test_grow(pages)

#include "trellis.h"

/* The log goes to standard error. */
__attribute__((weak)) void trellis_host_log(int32_t level, const uint8_t *text, uint32_t size) {
    (void)level;
    fprintf(stderr, "%.*s\n", (int)size, size > 0 ? (const char *)text : "");
}

static inline int trellis_test_equal(trellis_bytes got, const char *want) {
    return got.size == strlen(want) && (got.size == 0 || memcmp(got.at, want, got.size) == 0);
}

/* Returns a part of the last replacement, such as TRELLIS_SUBJECT. It is empty if the guest has not set it. */
static inline trellis_bytes trellis_test_part(uint32_t part) {
    assert(trellis_state.count > 0);
    const uint8_t *item = trellis_state.answer.at + trellis_state.item, *at = item + TRELLIS_ITEM;
    for (uint32_t before = 0; before < part; before++)
        at += trellis_load(item + 8 + 4 * before);
    return (trellis_bytes){at, trellis_load(item + 8 + 4 * part)};
}

/* Returns the guest's publication with that index, from 0. There are trellis_publications.count of them. */
static inline trellis_publication trellis_test_publication(uint32_t index) {
    assert(index < trellis_publications.count);
    const uint8_t *item = trellis_publications.items.at;
    trellis_message_t m;
    for (; index > 0; index--)
        item = trellis_parts(item + 8, &m);
    trellis_parts(item + 8, &m);
    return (trellis_publication){
        .subject = m.subject, .payload = m.payload, .header = m.header, .qos = item[1], .retain = item[2]};
}

/* Returns a copy of the fields that were written since trellis_begin_answer. It is never freed. */
static inline trellis_bytes trellis_test_fields(void) {
    uint32_t size = trellis_state.answer.used - TRELLIS_HEADER;
    uint8_t *copy = malloc(size + 1);
    assert(copy);
    memcpy(copy, trellis_state.answer.at + TRELLIS_HEADER, size);
    return (trellis_bytes){copy, size};
}

/* Reports whether the guest accepts a user with a password. */
static inline int trellis_test_accepts(const char *user, const char *password) {
    trellis_begin_answer();
    trellis_text(TRELLIS_ATTEMPT_USER, trellis_string(user));
    trellis_text(TRELLIS_ATTEMPT_PASSWORD, trellis_string(password));
    trellis_bytes attempt = trellis_test_fields();
    trellis_begin_answer();
    trellis_authenticate(attempt, 0);
    return trellis_number_field(trellis_field(trellis_test_fields(), TRELLIS_VERDICT), 1) == 1;
}

#endif
