/*
 * Trellis guest kit for C: drivers of the broker as WebAssembly modules. A guest is one file that
 * includes this header, declares its manifest, and defines the functions of the contracts it serves:
 *
 *   #include "trellis.h"
 *
 *   TRELLIS_MANIFEST({"transform": {"name": "tagged", "hooks": ["publish"], "reads": ["subject"], "writes": ["subject"]}})
 *
 *   void trellis_message(const trellis_message_t *m) {
 *       trellis_replace();
 *       trellis_part(TRELLIS_SUBJECT);
 *       trellis_put("tagged.", 7);
 *       trellis_put(m->subject.at, m->subject.size);
 *   }
 *
 * It is built without a C library:
 *
 *   clang --target=wasm32 -mbulk-memory -O2 -nostdlib -Wl,--no-entry -Wl,--strip-debug -o tagged.wasm tagged.c
 *
 * sdk/guest/README.md specifies the binary interface between broker and guest.
 */
#ifndef TRELLIS_H
#define TRELLIS_H

#include <stdint.h>

/* A range of memory. One that is passed to a guest's function is valid until the function returns. */
typedef struct {
    const uint8_t *at;
    uint32_t size;
} trellis_bytes;

/* A message. Parts that are absent, or that the manifest does not list in "reads", are empty. */
typedef struct {
    trellis_bytes subject, reply, header, payload;
} trellis_message_t;

/* --- What a guest defines ----------------------------------------------------------------- */

#define TRELLIS_OPTIONAL __attribute__((weak))

/* Receives the settings, a JSON object, once and before any other call. Call trellis_refuse to refuse them. */
TRELLIS_OPTIONAL void trellis_open(trellis_bytes settings);

/* Records the result for a message. Call trellis_keep, trellis_drop or trellis_reject once, or
   trellis_replace once for each replacement message. */
TRELLIS_OPTIONAL void trellis_message(const trellis_message_t *m);

/* Authenticates a connection. The fields of attempt are TRELLIS_ATTEMPT_..., and now is in Unix
   nanoseconds. Call trellis_accept, trellis_accept_full or trellis_reject_attempt, or none of them to
   pass the attempt to the next authenticator. */
TRELLIS_OPTIONAL void trellis_authenticate(trellis_bytes attempt, int64_t now);

/* Decides whether a user may use a subject, if the manifest has the capability "authorizes". The fields of request
   are TRELLIS_REQUEST_.... Call trellis_decide, or nothing to ask the next authenticator. */
TRELLIS_OPTIONAL void trellis_authorize(trellis_bytes request, int64_t now);

/* Handles any other call (sdk/guest/README.md). question holds the request's fields. Write the
   response's fields with trellis_text, trellis_number and trellis_begin. */
TRELLIS_OPTIONAL void trellis_answer(uint32_t call, trellis_bytes question);

/* Embeds the guest's manifest, a JSON object, in the module, where the broker can read it
   without running the guest (docs/plugins/manifest.md). */
#define TRELLIS_MANIFEST(...) TRELLIS_SECTION(#__VA_ARGS__)
#ifdef __wasm__
#define TRELLIS_SECTION(text) \
    __asm__(".section .custom_section.trellis.manifest,\"\",@\n.ascii " #text "\n.text\n");
#else /* in a unit test; see trellis_test.h */
#define TRELLIS_SECTION(text)
#endif

/* --- Memory ------------------------------------------------------------------------------- */

/* Keeps the compiler from replacing a function's code with a call to the C library. */
#define TRELLIS_PLAIN __attribute__((no_builtin)) static inline

/* Copies bytes between ranges that do not overlap. It may copy some bytes twice, to avoid a loop. */
static inline void trellis_copy(uint8_t *to, const uint8_t *from, uint32_t size) {
    if (size >= 8) {
        for (uint32_t i = 0; i < size - 8; i += 8) {
            __builtin_memcpy(to + i, from + i, 8);
            __asm__("" : "+r"(i)); /* keeps the compiler from turning the loop into a call */
        }
        __builtin_memcpy(to + size - 8, from + size - 8, 8);
    } else if (size >= 4) {
        __builtin_memcpy(to, from, 4);
        __builtin_memcpy(to + size - 4, from + size - 4, 4);
    } else if (size > 0) {
        to[0] = from[0];
        to[size / 2] = from[size / 2];
        to[size - 1] = from[size - 1];
    }
}

TRELLIS_PLAIN uint32_t trellis_length(const char *text) {
    uint32_t n = 0;
    while (text[n])
        n++;
    return n;
}

/* Integers are little-endian and unaligned. */
static inline uint32_t trellis_load(const uint8_t *at) {
    uint32_t value;
    __builtin_memcpy(&value, at, 4);
    return value;
}

static inline uint64_t trellis_load64(const uint8_t *at) {
    uint64_t value;
    __builtin_memcpy(&value, at, 8);
    return value;
}

static inline void trellis_store(uint8_t *at, uint32_t value) { __builtin_memcpy(at, &value, 4); }

static inline void trellis_store64(uint8_t *at, uint64_t value) { __builtin_memcpy(at, &value, 8); }

/* A growable buffer, which may move when it grows. It uses whole pages of its own, so it does not
   conflict with any allocator. */
typedef struct {
    uint8_t *at;
    uint32_t size; /* in bytes */
    uint32_t used;
} trellis_region;

enum { TRELLIS_PAGE = 65536 };

/* Moves a region to new pages with room for the additional bytes. If memory is exhausted, the call
   traps. */
__attribute__((noinline, unused)) static void trellis_grow(trellis_region *r, uint32_t more) {
    uint64_t want = (uint64_t)r->used + more;
    uint32_t pages = (2 * want + TRELLIS_PAGE - 1) / TRELLIS_PAGE;
    uint32_t got = __builtin_wasm_memory_grow(0, pages);
    if (got == (uint32_t)-1) /* retry with only what is needed */
        got = __builtin_wasm_memory_grow(0, pages = (want + TRELLIS_PAGE - 1) / TRELLIS_PAGE);
    if (got == (uint32_t)-1)
        __builtin_trap();
    uint8_t *at = (uint8_t *)((uintptr_t)got * TRELLIS_PAGE);
    trellis_copy(at, r->at, r->used);
    r->at = at;
    r->size = pages * TRELLIS_PAGE;
}

/* Extends the used part of a region by more bytes, and returns their address. */
static inline uint8_t *trellis_take(trellis_region *r, uint32_t more) {
    if (more > r->size - r->used)
        trellis_grow(r, more);
    uint8_t *at = r->at + r->used;
    r->used += more;
    return at;
}

static struct {
    trellis_region question, answer;
    uint32_t count;    /* number of items in the answer */
    uint32_t item;     /* offset of the last item */
    uint32_t length;   /* offset of the length of the part that trellis_put appends to */
    uint32_t later;    /* size of the parts that follow that part in the item */
    uint32_t replaced; /* the last item is a replacement for the current message */
    uint32_t failed;   /* the last item is a failure, which ends the answer */
    uint32_t message;  /* index of the current message */
} trellis_state;

/* The items of trellis_publish. They are kept apart, so that it can be called while a result is being written. */
static struct {
    trellis_region items;
    uint32_t count;
} trellis_publications;

/* --- Answers about messages ------------------------------------------------------------------ */

enum { TRELLIS_HEADER = 16, TRELLIS_ITEM = 24, TRELLIS_MORE = 2 };

/* The message parts that a replacement can change. */
enum { TRELLIS_SUBJECT = 0, TRELLIS_REPLY = 1, TRELLIS_HEADERS = 2, TRELLIS_PAYLOAD = 3 };

static inline void trellis_item(uint32_t verdict) {
    uint8_t *item = trellis_take(&trellis_state.answer, TRELLIS_ITEM);
    trellis_store64(item, verdict);
    trellis_store64(item + 8, 0);
    trellis_store64(item + 16, 0);
    trellis_state.item = trellis_state.answer.used - TRELLIS_ITEM;
    trellis_state.length = trellis_state.item + 8;
    trellis_state.later = 0;
    trellis_state.count++;
}

/* Moves the size bytes before end up by distance, and returns their old address. */
__attribute__((noinline, no_builtin, unused)) static uint8_t *trellis_shift(uint8_t *end, uint32_t size,
                                                                          uint32_t distance) {
    uint8_t *start = end - size;
    for (; size >= 8; size -= 8)
        trellis_store64(start + size - 8 + distance, trellis_load64(start + size - 8));
    for (; size > 0; size--)
        start[size - 1 + distance] = start[size - 1];
    return start;
}

/* Appends bytes to the part that was selected last. */
static inline void trellis_put(const void *from, uint32_t size) {
    uint8_t *to = trellis_take(&trellis_state.answer, size);
    if (trellis_state.later > 0)
        to = trellis_shift(to, trellis_state.later, size);
    trellis_copy(to, from, size);
    uint8_t *length = trellis_state.answer.at + trellis_state.length;
    trellis_store(length, trellis_load(length) + size);
}

/* Passes the message on unchanged. */
static inline void trellis_keep(void) { trellis_item(1); }

/* Discards the message silently. */
static inline void trellis_drop(void) { trellis_item(3); }

/* Discards the message, and its publisher receives the reason. */
static inline void trellis_reject(const char *reason) {
    trellis_item(4);
    trellis_put(reason, trellis_length(reason));
}

/* Adds a replacement for the message; call it again to add another. A part that trellis_part selects
   is empty until trellis_put appends to it. The other parts stay unchanged. */
static inline void trellis_replace(void) {
    if (trellis_state.replaced)
        trellis_state.answer.at[trellis_state.item + 2] = TRELLIS_MORE;
    trellis_item(2);
    trellis_state.replaced = 1;
}

/* Selects the part that trellis_put appends to. Any order works, and ascending order copies least. */
static inline void trellis_part(uint32_t part) {
    trellis_state.answer.at[trellis_state.item + 1] |= 1 << part;
    trellis_state.length = trellis_state.item + 8 + 4 * part;
    const uint8_t *lengths = trellis_state.answer.at + trellis_state.item + 8;
    trellis_state.later = 0;
    for (uint32_t next = part + 1; next <= TRELLIS_PAYLOAD; next++)
        trellis_state.later += trellis_load(lengths + 4 * next);
}

/* A message of the transform's own. Initialize it by member names. */
typedef struct {
    trellis_bytes subject, payload;
    trellis_bytes header; /* a raw header block, or nothing */
    uint8_t qos;          /* for MQTT subscribers: 0 or 1 */
    int retain;           /* it becomes the retained message of its MQTT topic */
} trellis_publication;

/* Has the broker publish a message after the call, in the current message's account. It needs the grant "publish".
   This is no result: it is sent whatever becomes of the current message, unless that fails. Call it in trellis_message
   only, as in trellis_publish(&(trellis_publication){.subject = trellis_string("audit.a"), .payload = m->subject}). */
static inline void trellis_publish(const trellis_publication *p) {
    const trellis_bytes parts[] = {p->subject, {0, 0}, p->header, p->payload};
    uint32_t size = TRELLIS_ITEM + p->subject.size + p->header.size + p->payload.size;
    uint8_t *item = trellis_take(&trellis_publications.items, size), *to = item + TRELLIS_ITEM;
    trellis_store(item, 254 | p->qos << 8 | (p->retain != 0) << 16);
    trellis_store(item + 4, trellis_state.message);
    for (uint32_t n = 0; n < 4; n++) {
        trellis_store(item + 8 + 4 * n, parts[n].size);
        trellis_copy(to, parts[n].at, parts[n].size);
        to += parts[n].size;
    }
    trellis_publications.count++;
}

/* Puts the publications before the results, since no item may follow a failure. */
static inline void trellis_insert_publications(void) {
    uint32_t size = trellis_publications.items.used, results = trellis_state.answer.used - TRELLIS_HEADER;
    if (size == 0)
        return;
    uint8_t *to = trellis_shift(trellis_take(&trellis_state.answer, size), results, size);
    trellis_copy(to, trellis_publications.items.at, size);
    trellis_state.count += trellis_publications.count;
}

/* --- Fields: numbered values that encode everything except messages ----------------------------- */

/* Returns the next field with the given number and advances fields past it. To read a repeated
   field, call it until the result's at is 0. */
static inline trellis_bytes trellis_next_field(trellis_bytes *fields, uint32_t number) {
    while (fields->size >= 8) {
        uint32_t size = trellis_load(fields->at + 4), found = trellis_load(fields->at);
        trellis_bytes value = {fields->at + 8, size};
        fields->at += 8 + size;
        fields->size -= 8 + size;
        if (found == number)
            return value;
    }
    return (trellis_bytes){0, 0};
}

/* Returns a field, or {0, 0} if it is absent. */
static inline trellis_bytes trellis_field(trellis_bytes fields, uint32_t number) {
    return trellis_next_field(&fields, number);
}

/* Returns an integer field, or 0 if it is absent. */
static inline uint64_t trellis_number_field(trellis_bytes fields, uint32_t number) {
    trellis_bytes value = trellis_field(fields, number);
    return value.size == 8 ? trellis_load64(value.at) : 0;
}

/* Begins a field of the response. Its value is everything written until the returned offset is
   passed to trellis_end. */
static inline uint32_t trellis_begin(uint32_t number) {
    trellis_store64(trellis_take(&trellis_state.answer, 8), number);
    return trellis_state.answer.used;
}

static inline void trellis_end(uint32_t begun) {
    trellis_store(trellis_state.answer.at + begun - 4, trellis_state.answer.used - begun);
}

/* Appends raw bytes to the response. */
static inline void trellis_raw(const void *from, uint32_t size) {
    trellis_copy(trellis_take(&trellis_state.answer, size), from, size);
}

static inline void trellis_text(uint32_t number, trellis_bytes text) {
    uint32_t field = trellis_begin(number);
    trellis_raw(text.at, text.size);
    trellis_end(field);
}

static inline void trellis_number(uint32_t number, uint64_t value) {
    uint32_t field = trellis_begin(number);
    trellis_raw(&value, 8);
    trellis_end(field);
}

/* Returns the bytes of a NUL-terminated string. */
static inline trellis_bytes trellis_string(const char *text) {
    return (trellis_bytes){(const uint8_t *)text, trellis_length(text)};
}

enum { TRELLIS_FAILURE = 1, TRELLIS_VERDICT = 3 };

/* Fails the current call, other than one for messages, for example with the error of a host service. */
static inline void trellis_fail_call(trellis_bytes reason) {
    uint32_t failure = trellis_begin(TRELLIS_FAILURE);
    trellis_text(1, reason);
    trellis_end(failure);
}

/* Fails the current call with a reason, for example to refuse the settings. */
static inline void trellis_refuse(const char *reason) { trellis_fail_call(trellis_string(reason)); }

/* --- Authentication verdicts ------------------------------------------------------------------- */

/* Fields of an attempt. "reads" in the manifest decides which are present. */
enum {
    TRELLIS_ATTEMPT_ID = 1, TRELLIS_ATTEMPT_TYPE, TRELLIS_ATTEMPT_REMOTE, TRELLIS_ATTEMPT_USER, TRELLIS_ATTEMPT_PASSWORD,
    TRELLIS_ATTEMPT_TOKEN, TRELLIS_ATTEMPT_NKEY, TRELLIS_ATTEMPT_SIGNATURE, TRELLIS_ATTEMPT_JWT, TRELLIS_ATTEMPT_NONCE,
    TRELLIS_ATTEMPT_NAME, TRELLIS_ATTEMPT_RECHECK = 20 /* a number: 1 if a live connection is checked again */
};

/* The identity for trellis_accept, with the most common members; trellis_full_identity has all. Empty members count as
   unset. expires is in Unix nanoseconds, and 0 means never. */
typedef struct {
    trellis_bytes user, account, key;
    uint64_t expires;
    /* Comma-separated lists of allowed subjects. A list that is not set (at is 0) allows all, an empty one none. */
    trellis_bytes publish, subscribe;
} trellis_identity;

static inline void trellis_subjects(uint32_t number, trellis_bytes list) {
    if (list.at == 0)
        return;
    uint32_t subjects = trellis_begin(number);
    if (list.size == 0)
        trellis_number(3, 1);
    for (uint32_t from = 0, to = 0; list.size > 0 && to <= list.size; to++)
        if (to == list.size || list.at[to] == ',') {
            trellis_text(1, (trellis_bytes){list.at + from, to - from});
            from = to + 1;
        }
    trellis_end(subjects);
}

/* Accepts the connection with an identity. */
static inline void trellis_accept(const trellis_identity *id) {
    uint32_t verdict = trellis_begin(TRELLIS_VERDICT);
    trellis_number(1, 1);
    uint32_t identity = trellis_begin(2);
    trellis_text(1, id->user);
    trellis_text(4, id->account);
    if (id->publish.at != 0 || id->subscribe.at != 0) {
        uint32_t permissions = trellis_begin(5);
        trellis_subjects(1, id->publish);
        trellis_subjects(2, id->subscribe);
        trellis_end(permissions);
    }
    if (id->expires != 0)
        trellis_number(8, id->expires);
    trellis_text(13, id->key.size > 0 ? id->key : id->user);
    trellis_end(identity);
    trellis_end(verdict);
}

/* A list of texts. It is not set if at is 0. */
typedef struct {
    const trellis_bytes *at;
    uint32_t count;
} trellis_list;

/* Holds the elements of lists. Its old pages stay valid when it moves. */
static trellis_region trellis_lists;

/* A list that is set, and has no elements. */
#define TRELLIS_EMPTY_LIST ((trellis_list){(const trellis_bytes *)&trellis_lists, 0})

static inline trellis_list trellis_copy_list(const trellis_bytes *texts, uint32_t size) {
    if (size == 0)
        return TRELLIS_EMPTY_LIST;
    uint8_t *copy = trellis_take(&trellis_lists, size);
    trellis_copy(copy, (const uint8_t *)texts, size);
    return (trellis_list){(const trellis_bytes *)copy, size / sizeof *texts};
}

/* The list of its arguments, which are trellis_bytes. One that is made in trellis_authenticate is valid until that
   returns, and any other for good. The texts themselves are not copied. */
#define TRELLIS_LIST(...) trellis_copy_list((trellis_bytes[]){__VA_ARGS__}, sizeof((trellis_bytes[]){__VA_ARGS__}))

/* The permissions for one direction. An allow list that is not set allows all subjects, and an empty one none. Deny
   wins over allow. */
typedef struct {
    trellis_list allow, deny;
} trellis_permission;

/* The permission to reply to requests. Other subjects then need an allow list. Either limit turns it on too. */
typedef struct {
    int allow;
    int32_t max;     /* replies to one request; 0 means one, and a negative value no limit */
    int64_t expires; /* nanoseconds; 0 means 2 minutes, and a negative value no limit */
} trellis_responses;

/* The rights to one kind of object. Each list has names, or "*" for all of the kind. */
typedef struct {
    trellis_list read;
    trellis_list consume; /* "STREAM/CONSUMER" names one durable consumer */
} trellis_stream_rights;

typedef struct {
    trellis_list read, write;
} trellis_bucket_rights;

/* The value of a limit that allows nothing. 0 sets no limit. */
enum { TRELLIS_ALLOW_NONE = -1 };

/* The identity for trellis_accept_full. Initialize it by member names, since more may be added. Members that are zero
   count as unset. Without publish, subscribe, responses and rights, the user gets the account's default permissions. */
typedef struct {
    trellis_bytes user;         /* the name shown in logs and monitoring */
    int renamed;                /* shows user in place of what the client has sent, such as a token */
    trellis_bytes display_name; /* a further name for people to read */
    trellis_bytes account;
    trellis_permission publish, subscribe;
    trellis_responses responses;
    int64_t max_payload;       /* bytes of a message's headers and payload, or TRELLIS_ALLOW_NONE */
    int64_t max_subscriptions; /* of a connection, or TRELLIS_ALLOW_NONE */
    uint64_t expires;          /* when the connection is closed, in Unix nanoseconds */
    trellis_list tags;         /* labels for monitoring and for transforms */
    trellis_bytes key;         /* names the credential and is no secret; default: the user */
    trellis_bytes proof;       /* names the secret that has matched, and is none itself */
    trellis_bytes issuer;      /* the key that signed the client's JWT */
    int bearer;                /* that JWT is enough to log in */
    int delegated;             /* that JWT does not describe this user, and is never disclosed */
    /* The subjects that trellis_authorize decides. Other subjects then need an allow list. */
    trellis_list authorize_publish, authorize_subscribe;
    /* MQTT topic filters. The broker adds their subjects to the lists of publish and subscribe. */
    trellis_permission publish_topics, subscribe_topics;
    /* Rights to streams and buckets. If any of these lists is set, an allow list that is not allows nothing more. */
    trellis_stream_rights streams;
    trellis_bucket_rights kv, objects;
} trellis_full_identity;

/* In a re-check, returns the proof of the identity that this driver has accepted. It is empty otherwise. */
static inline trellis_bytes trellis_previous_proof(trellis_bytes attempt) {
    return trellis_field(trellis_field(attempt, 17), 14);
}

static inline void trellis_write_list(uint32_t number, trellis_list list) {
    for (uint32_t i = 0; i < list.count; i++)
        trellis_text(number, list.at[i]);
}

static inline int trellis_has_lists(const trellis_permission *p) { return p->allow.at || p->deny.at; }

static inline void trellis_write_permission(uint32_t number, const trellis_permission *p, trellis_list authorize,
                                            const trellis_permission *topics) {
    uint32_t subjects = trellis_begin(number);
    trellis_write_list(1, p->allow);
    trellis_write_list(2, p->deny);
    if (topics->deny.count > 0) /* for a broker that skips the denied topics; field 7 tells a newer one */
        trellis_text(2, trellis_string(">"));
    trellis_number(3, (p->allow.at || authorize.at || topics->allow.at) && p->allow.count == 0);
    trellis_write_list(4, authorize);
    trellis_write_list(5, topics->allow);
    trellis_write_list(6, topics->deny);
    trellis_number(7, topics->deny.count > 0);
    trellis_end(subjects);
}

static inline void trellis_write_rights(const char *kind, trellis_list names, const char *access) {
    for (uint32_t i = 0; i < names.count; i++) {
        uint32_t right = trellis_begin(4);
        trellis_text(1, trellis_string(kind));
        trellis_text(2, names.at[i]);
        trellis_text(3, trellis_string(access));
        trellis_end(right);
    }
}

static inline void trellis_write_permissions(const trellis_full_identity *id) {
    int has_rights = id->streams.read.at || id->streams.consume.at || id->kv.read.at || id->kv.write.at ||
                     id->objects.read.at || id->objects.write.at;
    int has_lists = trellis_has_lists(&id->publish) || trellis_has_lists(&id->subscribe) ||
                    trellis_has_lists(&id->publish_topics) || trellis_has_lists(&id->subscribe_topics) ||
                    id->authorize_publish.at || id->authorize_subscribe.at;
    int has_responses = id->responses.allow || id->responses.max || id->responses.expires;
    if (!has_lists && !has_responses && !has_rights)
        return;
    uint32_t permissions = trellis_begin(5);
    trellis_permission publish = id->publish, subscribe = id->subscribe;
    if (has_rights && !publish.allow.at) /* also for a broker that skips the rights */
        publish.allow = TRELLIS_EMPTY_LIST;
    if (has_rights && !subscribe.allow.at)
        subscribe.allow = TRELLIS_EMPTY_LIST;
    trellis_write_permission(1, &publish, id->authorize_publish, &id->publish_topics);
    trellis_write_permission(2, &subscribe, id->authorize_subscribe, &id->subscribe_topics);
    if (has_responses) {
        uint32_t responses = trellis_begin(3);
        trellis_number(1, id->responses.max);
        trellis_number(2, id->responses.expires);
        trellis_end(responses);
    }
    trellis_write_rights("streams", id->streams.read, "read");
    trellis_write_rights("streams", id->streams.consume, "consume");
    trellis_write_rights("kv", id->kv.read, "read");
    trellis_write_rights("kv", id->kv.write, "write");
    trellis_write_rights("objects", id->objects.read, "read");
    trellis_write_rights("objects", id->objects.write, "write");
    trellis_end(permissions);
}

/* Accepts the connection with an identity. */
static inline void trellis_accept_full(const trellis_full_identity *id) {
    uint32_t verdict = trellis_begin(TRELLIS_VERDICT);
    trellis_number(1, 1);
    uint32_t identity = trellis_begin(2);
    trellis_text(1, id->user);
    trellis_text(2, id->display_name);
    trellis_number(3, id->renamed != 0);
    trellis_text(4, id->account);
    trellis_write_permissions(id);
    trellis_number(6, id->max_payload);
    trellis_number(7, id->max_subscriptions);
    if (id->expires != 0)
        trellis_number(8, id->expires);
    trellis_write_list(9, id->tags);
    trellis_text(10, id->issuer);
    trellis_number(11, id->bearer != 0);
    trellis_number(12, id->delegated != 0);
    trellis_text(13, id->key.size > 0 ? id->key : id->user);
    trellis_text(14, id->proof);
    trellis_end(identity);
    trellis_end(verdict);
}

/* Reasons for a rejection. They are for logs, and are not sent to the client. */
enum { TRELLIS_BAD_CREDENTIALS = 0, TRELLIS_EXPIRED = 6, TRELLIS_REVOKED = 7 };

static inline void trellis_reject_attempt(uint32_t reason, const char *detail) {
    uint32_t verdict = trellis_begin(TRELLIS_VERDICT);
    trellis_number(1, 2);
    trellis_number(3, reason);
    trellis_text(4, trellis_string(detail));
    trellis_end(verdict);
}

/* The fields of a request. The action is "publish" or "subscribe", wildcard is a number, and tags are repeated. */
enum {
    TRELLIS_REQUEST_ACTION = 1, TRELLIS_REQUEST_SUBJECT, TRELLIS_REQUEST_WILDCARD, TRELLIS_REQUEST_QUEUE,
    TRELLIS_REQUEST_USER, TRELLIS_REQUEST_ACCOUNT, TRELLIS_REQUEST_TAGS, TRELLIS_REQUEST_TOPIC,
    TRELLIS_REQUEST_CLIENT_ID
};

/* Answers a request with yes or no. detail is for the log, and may be "". */
static inline void trellis_decide(int allow, const char *detail) {
    uint32_t decision = trellis_begin(18);
    trellis_number(1, allow ? 1 : 2);
    trellis_text(2, trellis_string(detail));
    trellis_end(decision);
}

/* --- Exports that the broker calls ------------------------------------------------------------- */

#ifdef __wasm__
#define TRELLIS_EXPORT(name) __attribute__((export_name(name), used))
#else
#define TRELLIS_EXPORT(name) static inline
#endif

enum { TRELLIS_CALL_OPEN = 2, TRELLIS_CALL_AUTHENTICATE = 16, TRELLIS_CALL_AUTHORIZE = 23 };
enum { TRELLIS_VERSION = 1, TRELLIS_ANSWERS = 2, TRELLIS_FIELDS = 4 };

static inline void trellis_begin_answer(void) {
    trellis_state.answer.used = 0;
    trellis_take(&trellis_state.answer, TRELLIS_HEADER);
    trellis_state.count = 0;
    trellis_state.failed = 0;
    trellis_state.message = 0;
    trellis_publications.items.used = 0;
    trellis_publications.count = 0;
}

static inline uint32_t trellis_end_answer(uint32_t kind, uint32_t call) {
    uint8_t *at = trellis_state.answer.at;
    trellis_store(at, trellis_state.answer.used);
    trellis_store(at + 4, TRELLIS_VERSION | kind << 8 | call << 16);
    trellis_store(at + 8, trellis_state.count);
    trellis_store(at + 12, 0);
    return (uintptr_t)at;
}

TRELLIS_EXPORT("trellis_abi_1") void trellis_abi(void) {}

TRELLIS_EXPORT("trellis_buffer") uint32_t trellis_buffer(uint32_t size) {
    trellis_state.question.used = 0;
    return (uintptr_t)trellis_take(&trellis_state.question, size);
}

/* Decodes the message at an address, and returns the address of the next one. */
static inline const uint8_t *trellis_parts(const uint8_t *at, trellis_message_t *m) {
    const uint8_t *part = at + 16;
    m->subject = (trellis_bytes){part, trellis_load(at)};
    m->reply = (trellis_bytes){part += m->subject.size, trellis_load(at + 4)};
    m->header = (trellis_bytes){part += m->reply.size, trellis_load(at + 8)};
    m->payload = (trellis_bytes){part += m->header.size, trellis_load(at + 12)};
    return part + m->payload.size;
}

TRELLIS_EXPORT("trellis_transform") uint32_t trellis_transform(uint32_t size) {
    (void)size;
    const uint8_t *question = trellis_state.question.at;
    trellis_message_t m;
    const uint8_t *next = trellis_parts(question + TRELLIS_HEADER, &m); /* account and type of connection */
    trellis_begin_answer();
    for (uint32_t left = trellis_load(question + 8) - 1; left > 0 && !trellis_state.failed; left--) {
        next = trellis_parts(next, &m);
        trellis_state.replaced = 0;
        trellis_message(&m);
        trellis_state.message++;
    }
    trellis_insert_publications();
    return trellis_end_answer(TRELLIS_ANSWERS, 0);
}

/* Calls the guest's authenticator, and then frees the lists that it has made. */
static inline void trellis_call_authenticate(trellis_bytes question) {
    uint32_t kept = trellis_lists.used;
    trellis_authenticate(trellis_field(question, 4), trellis_number_field(question, 1));
    trellis_lists.used = kept;
}

TRELLIS_EXPORT("trellis_call") uint32_t trellis_call(uint32_t size) {
    const uint8_t *at = trellis_state.question.at;
    trellis_bytes question = {at + TRELLIS_HEADER, size - TRELLIS_HEADER};
    uint32_t call = trellis_load(at + 4) >> 16;
    trellis_begin_answer();
    if (call == TRELLIS_CALL_OPEN && trellis_open)
        trellis_open(trellis_field(question, 3));
    else if (call == TRELLIS_CALL_AUTHENTICATE && trellis_authenticate)
        trellis_call_authenticate(question);
    else if (call == TRELLIS_CALL_AUTHORIZE && trellis_authorize)
        trellis_authorize(trellis_field(question, 17), trellis_number_field(question, 1));
    else if (trellis_answer)
        trellis_answer(call, question);
    trellis_bytes fields = {trellis_state.answer.at + TRELLIS_HEADER, trellis_state.answer.used - TRELLIS_HEADER};
    for (; fields.size >= 8; trellis_state.count++) {
        uint32_t field = 8 + trellis_load(fields.at + 4);
        fields.at += field, fields.size -= field;
    }
    return trellis_end_answer(TRELLIS_FIELDS, call);
}

/* --- The publisher -------------------------------------------------------------------------------- */

/* The client that published the current messages. */
typedef struct {
    trellis_bytes user, account, address;
    uint64_t id;          /* identifies the connection on its server */
    trellis_bytes fields; /* for trellis_next_tag */
    trellis_bytes client_id; /* that an MQTT client has chosen for itself */
} trellis_publisher_t;

/* Fills in the publisher and returns 1. It returns 0, and leaves all members empty, if the manifest does not list
   "publisher" in "reads" or the broker does not know it. Call it in trellis_message only. */
static inline int trellis_publisher(trellis_publisher_t *p) {
    trellis_message_t context;
    trellis_parts(trellis_state.question.at + TRELLIS_HEADER, &context);
    p->fields = trellis_field(context.payload, 1);
    p->user = trellis_field(p->fields, 1);
    p->account = trellis_field(p->fields, 2);
    p->address = trellis_field(p->fields, 4);
    p->id = trellis_number_field(p->fields, 5);
    p->client_id = trellis_field(p->fields, 6);
    return p->fields.at != 0;
}

/* Returns the publisher's next tag, or {0, 0} after the last. */
static inline trellis_bytes trellis_next_tag(trellis_publisher_t *p) { return trellis_next_field(&p->fields, 3); }

/* --- Host services (docs/plugins/services.md) -------------------------------------------------------

   Call them in trellis_message or trellis_authenticate only. An authenticator names a bucket or a subject with its
   account, as in "AUTH/keys". A result is valid until the next call of a host service. */

#ifdef __wasm__
#define TRELLIS_IMPORT(name) __attribute__((import_module("trellis"), import_name(name)))
#else
#define TRELLIS_IMPORT(name)
#endif

TRELLIS_IMPORT("host") uint32_t trellis_host(const uint8_t *request, uint32_t size);
TRELLIS_IMPORT("host_fetch") void trellis_host_fetch(uint8_t *into);

enum { TRELLIS_CALL_ANNOUNCE = 64, TRELLIS_CALL_ASK = 66, TRELLIS_CALL_LOOKUP = 70, TRELLIS_CALL_INCREMENT = 71 };
enum { TRELLIS_CALL_SHA256 = 72, TRELLIS_CALL_HMAC = 73, TRELLIS_CALL_VERIFY_PASSWORD = 74 };

/* The result of a host service. */
typedef struct {
    trellis_bytes error; /* the reason; at is 0 if the call succeeded */
    trellis_bytes data;  /* the value of trellis_lookup, the reply of trellis_ask, or a digest */
    int found;           /* trellis_lookup found the key, or trellis_verify_password a match */
    int64_t count;       /* the counter's value after trellis_increment */
} trellis_result;

/* The request and the response are separate, so that one result can be an argument of the next call. */
static struct {
    trellis_region request, response;
    uint32_t count; /* number of fields in the request */
} trellis_service __attribute__((unused));

static inline void trellis_begin_request(void) {
    trellis_service.request.used = 0;
    trellis_service.count = 0;
    trellis_take(&trellis_service.request, TRELLIS_HEADER);
}

static inline void trellis_argument(uint32_t number, trellis_bytes value) {
    uint8_t *field = trellis_take(&trellis_service.request, 8 + value.size);
    trellis_store(field, number);
    trellis_store(field + 4, value.size);
    trellis_copy(field + 8, value.at, value.size);
    trellis_service.count++;
}

static inline trellis_result trellis_send_request(uint32_t call) {
    uint8_t *request = trellis_service.request.at;
    trellis_store(request, trellis_service.request.used);
    trellis_store(request + 4, TRELLIS_VERSION | TRELLIS_FIELDS << 8 | call << 16);
    trellis_store64(request + 8, trellis_service.count);
    uint32_t size = trellis_host(request, trellis_service.request.used);
    trellis_service.response.used = 0;
    uint8_t *response = trellis_take(&trellis_service.response, size);
    trellis_host_fetch(response);
    trellis_bytes fields = {response + TRELLIS_HEADER, size - TRELLIS_HEADER};
    return (trellis_result){
        .error = trellis_field(trellis_field(fields, TRELLIS_FAILURE), 1),
        .data = trellis_field(fields, 2),
        .found = trellis_number_field(fields, 10) != 0,
        .count = (int64_t)trellis_number_field(fields, 11),
    };
}

/* Looks up a key in a key-value bucket of the message's account. It needs the grant "kv". */
static inline trellis_result trellis_lookup(trellis_bytes bucket, trellis_bytes key) {
    trellis_begin_request();
    trellis_argument(8, key);
    trellis_argument(9, bucket);
    return trellis_send_request(TRELLIS_CALL_LOOKUP);
}

/* Adds delta to a counter. A new counter is removed after ttl nanoseconds, or never if ttl is 0. It needs the grant
   "counters". */
static inline trellis_result trellis_increment(trellis_bytes key, int64_t delta, int64_t ttl) {
    trellis_begin_request();
    trellis_argument(8, key);
    trellis_argument(10, (trellis_bytes){(const uint8_t *)&delta, 8});
    trellis_argument(11, (trellis_bytes){(const uint8_t *)&ttl, 8});
    return trellis_send_request(TRELLIS_CALL_INCREMENT);
}

/* Sends a request in the message's account and waits for the reply. It needs the grant "ask". */
static inline trellis_result trellis_ask(trellis_bytes subject, trellis_bytes body) {
    trellis_begin_request();
    trellis_argument(4, subject);
    trellis_argument(6, body);
    return trellis_send_request(TRELLIS_CALL_ASK);
}

/* Has the connections of an authenticator checked again: those in an account and with an identity's key. An empty
   argument matches all. */
static inline trellis_result trellis_announce(trellis_bytes account, trellis_bytes key) {
    trellis_begin_request();
    trellis_argument(1, account);
    trellis_argument(2, key);
    return trellis_send_request(TRELLIS_CALL_ANNOUNCE);
}

static inline trellis_result trellis_compute(uint32_t call, trellis_bytes key, trellis_bytes data) {
    trellis_begin_request();
    trellis_argument(7, data);
    trellis_argument(8, key);
    return trellis_send_request(call);
}

/* Returns the 32 bytes of a digest. */
static inline trellis_result trellis_sha256(trellis_bytes data) {
    return trellis_compute(TRELLIS_CALL_SHA256, (trellis_bytes){0, 0}, data);
}

/* Returns the 32 bytes of an HMAC with SHA-256. */
static inline trellis_result trellis_hmac(trellis_bytes key, trellis_bytes data) {
    return trellis_compute(TRELLIS_CALL_HMAC, key, data);
}

/* Checks a password against a bcrypt, Argon2id or PBKDF2 hash. The result's found is 1 if they match. It is for
   authenticators only. */
static inline trellis_result trellis_verify_password(trellis_bytes hash, trellis_bytes password) {
    return trellis_compute(TRELLIS_CALL_VERIFY_PASSWORD, hash, password);
}

enum { TRELLIS_CALL_TOPIC_LEVEL = 75, TRELLIS_CALL_KEY_TOKEN = 76 };

/* Turns any name into the subject token that MQTT clients see as one level of a topic, as {{client_id()}} does. */
static inline trellis_result trellis_topic_level(trellis_bytes name) {
    return trellis_compute(TRELLIS_CALL_TOPIC_LEVEL, (trellis_bytes){0, 0}, name);
}

/* Turns any name into one token of a key that the stock clients accept: "AA:BB" becomes "AA=3ABB". */
static inline trellis_result trellis_key_token(trellis_bytes name) {
    return trellis_compute(TRELLIS_CALL_KEY_TOKEN, (trellis_bytes){0, 0}, name);
}

/* Fails the current message, so that on_error applies to it. Return from trellis_message after it. */
static inline void trellis_fail(trellis_bytes reason) {
    trellis_item(255);
    trellis_state.failed = 1;
    trellis_put(reason.at, reason.size);
}

/* --- The log ---------------------------------------------------------------------------------

   A guest that logs needs the grant "log", and may write 100 lines per second. */

enum { TRELLIS_LOG_DEBUG = -4, TRELLIS_LOG_INFO = 0, TRELLIS_LOG_WARN = 4, TRELLIS_LOG_ERROR = 8 };

TRELLIS_IMPORT("log") void trellis_host_log(int32_t level, const uint8_t *text, uint32_t size);

/* Writes a line to the broker's log, such as m->subject or trellis_string("opened"). */
static inline void trellis_log(int32_t level, trellis_bytes line) { trellis_host_log(level, line.at, line.size); }

/* --- JSON: a scanner that copies only to decode escapes -----------------------------------------

   It assumes valid JSON, which settings are. For other input the results are unspecified, but it
   never reads out of bounds. */

/* The current position in a text, and the end of the text. */
typedef struct {
    const uint8_t *at, *end;
} trellis_json;

/* Skips white space and returns the next byte, or 0 at the end. */
static inline uint8_t trellis_json_peek(trellis_json *j) {
    while (j->at < j->end && (*j->at == ' ' || *j->at == '\n' || *j->at == '\r' || *j->at == '\t'))
        j->at++;
    return j->at < j->end ? *j->at : 0;
}

/* Consumes the next value and returns its raw text. */
static inline trellis_bytes trellis_json_value(trellis_json *j) {
    uint8_t c = trellis_json_peek(j);
    const uint8_t *from = j->at;
    int depth = 0, quoted = 0;
    while (j->at < j->end) {
        c = *j->at;
        if (quoted) {
            j->at += c == '\\' && j->at + 1 < j->end ? 2 : 1;
            quoted = c != '"';
            if (quoted || depth > 0)
                continue;
            break;
        }
        if (depth == 0 && j->at > from && (c == ',' || c == '}' || c == ']' || c == ':' || c <= ' '))
            break; /* end of a number or a literal */
        j->at++;
        if (c == '"')
            quoted = 1;
        else if (c == '{' || c == '[')
            depth++;
        else if ((c == '}' || c == ']') && --depth <= 0)
            break;
    }
    return (trellis_bytes){from, j->at - from};
}

/* Advances to the value of the next object member or array element, and returns 1. For an object, it
   stores the member's key in *key; for an array, pass NULL. At the end it consumes the closing bracket
   and returns 0. Before the first call, j must be at the opening bracket. */
static inline int trellis_json_next(trellis_json *j, trellis_bytes *key) {
    uint8_t c = trellis_json_peek(j);
    int first = c == '{' || c == '[';
    if (!first && c != ',') {
        j->at += c != 0;
        return 0;
    }
    j->at++;
    c = trellis_json_peek(j);
    if (c == '}' || c == ']' || c == 0) {
        j->at += c != 0;
        return 0;
    }
    if (key) {
        *key = trellis_json_value(j);
        if (trellis_json_peek(j) == ':')
            j->at++;
        trellis_json_peek(j);
    }
    return 1;
}

/* Returns a value without its quotes, if it has any. Escapes stay; see trellis_json_decode. */
static inline trellis_bytes trellis_json_text(trellis_bytes value) {
    if (value.size >= 2 && value.at[0] == '"')
        return (trellis_bytes){value.at + 1, value.size - 2};
    return value;
}

/* Returns the code unit of the escape \uXXXX at text.at[i], or -1 if there is none. */
static inline int32_t trellis_json_unit(trellis_bytes text, uint32_t i) {
    if (i + 6 > text.size || text.at[i] != '\\' || text.at[i + 1] != 'u')
        return -1;
    int32_t unit = 0;
    for (uint32_t n = i + 2; n < i + 6; n++)
        unit = unit << 4 | ((text.at[n] + (text.at[n] > '9' ? 9 : 0)) & 15);
    return unit;
}

/* Writes a code point as UTF-8, and returns its size. */
static inline uint32_t trellis_utf8(uint8_t *to, uint32_t point) {
    uint32_t size = point < 0x80 ? 1 : point < 0x800 ? 2 : point < 0x10000 ? 3 : 4;
    for (uint32_t i = size - 1; i > 0; i--) {
        to[i] = 0x80 | (point & 0x3f);
        point >>= 6;
    }
    to[0] = size == 1 ? point : (0xff00 >> size) | point;
    return size;
}

/* Reports whether a text has an escape. */
static inline int trellis_json_escaped(trellis_bytes text) {
    for (uint32_t i = 0; i < text.size; i++)
        if (text.at[i] == '\\')
            return 1;
    return 0;
}

/* Decodes the escapes in a result of trellis_json_text, into a buffer of at least text.size bytes. */
static inline trellis_bytes trellis_json_decode(trellis_bytes text, uint8_t *to) {
    uint32_t size = 0;
    for (uint32_t i = 0; i < text.size;) {
        int32_t unit = trellis_json_unit(text, i), next = trellis_json_unit(text, i + 6);
        if (unit >= 0xd800 && unit < 0xdc00 && next >= 0xdc00 && next < 0xe000) {
            size += trellis_utf8(to + size, 0x10000 + ((unit - 0xd800) << 10) + (next - 0xdc00));
            i += 12;
        } else if (unit >= 0) {
            size += trellis_utf8(to + size, unit);
            i += 6;
        } else if (text.at[i] == '\\' && i + 1 < text.size) {
            uint8_t c = text.at[i + 1];
            to[size] = c == 'b' ? '\b' : c == 'f' ? '\f' : c == 'n' ? '\n' : c == 'r' ? '\r' : c == 't' ? '\t' : c;
            size++;
            i += 2;
        } else {
            to[size] = text.at[i];
            size++;
            i++;
        }
    }
    return (trellis_bytes){to, size};
}

/* Reports whether b equals a NUL-terminated string. */
static inline int trellis_is(trellis_bytes b, const char *text) {
    uint32_t i = 0;
    while (i < b.size && text[i] && b.at[i] == (uint8_t)text[i])
        i++;
    return i == b.size && !text[i];
}

/* Returns the raw text of an object's member, or {0, 0} if it is absent. */
static inline trellis_bytes trellis_json_member(trellis_bytes object, const char *name) {
    trellis_json j = {object.at, object.at + object.size};
    for (trellis_bytes key; trellis_json_next(&j, &key);) {
        trellis_bytes value = trellis_json_value(&j);
        if (trellis_is(trellis_json_text(key), name))
            return value;
    }
    return (trellis_bytes){0, 0};
}

/* Returns the named setting: a string decoded, any other value as raw text, or {0, 0} if it is absent.
   A string with escapes takes memory that is never freed, so use trellis_json_member for payloads. */
static inline trellis_bytes trellis_setting(trellis_bytes settings, const char *name) {
    static trellis_region decoded; /* its old pages stay valid when it moves */
    trellis_bytes value = trellis_json_member(settings, name), text = trellis_json_text(value);
    if (text.size == value.size || !trellis_json_escaped(text))
        return text;
    return trellis_json_decode(text, trellis_take(&decoded, text.size));
}

#endif
