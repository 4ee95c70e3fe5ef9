/*
 * A store in a fixed piece of memory, for laboratories: everything lies one behind the other, and when the end is reached, what is
 * left of it moves together. It is lost with the instance.
 */
#include "trellis.h"

TRELLIS_MANIFEST({"storage": {
    "name": "shelf",
    "summary": "in a fixed piece of memory, lost with the process",
    "capabilities": ["local", "erases"],
    "limits": {"ops": 1024, "batch": 8388608},
    "options": [{"name": "megabytes", "type": "integer", "default": 16, "doc": "Memory for everything that is stored, 1 to 1024."}]
}})

/* --- Things, and rows of them ------------------------------------------------------------------- */

/* A thing is in rows by its links. A row is a ring with a link that belongs to nothing, or to a log. */
typedef struct link {
    struct link *before, *after;
} link;

typedef enum { GONE, LOG, RECORD, DOCUMENT } kind;

typedef struct {
    link row; /* first, so that a link to it is a pointer to the thing */
    uint32_t size, kind;
} thing;

typedef struct {
    thing head;
    link records;
    uint64_t last, count, bytes;
    uint8_t id[16];
    uint32_t label;
    uint8_t text[];
} log_t;

typedef struct {
    thing head;
    uint64_t seq, time;
    uint32_t sum, lengths[3];
    uint8_t text[];
} record_t;

typedef struct {
    thing head;
    uint64_t revision;
    uint32_t sum, key, value;
    uint8_t text[];
} document_t;

static link logs = {&logs, &logs}, documents = {&documents, &documents};
static uint8_t *begin, *end, *limit; /* of all things, and of the memory for them */
static uint64_t epoch = 1, number, taken_epoch; /* of the last batch */

static void join(link *before, link *new) {
    new->before = before, new->after = before->after;
    before->after->before = new, before->after = new;
}

/* Has the neighbours of a link that was moved know where it is. */
static void moved(link *l, link *was) {
    if (l->after == was)
        l->before = l->after = l;
    else
        l->before->after = l->after->before = l;
}

/* Moves all things together. */
static void tidy(void) {
    uint8_t *to = begin;
    for (uint8_t *at = begin; at < end;) {
        thing *t = (thing *)at;
        uint32_t size = t->size;
        if (t->kind != GONE) {
            if (to != at) {
                for (uint32_t i = 0; i < size; i += 8)
                    __builtin_memcpy(to + i, at + i, 8);
                moved((link *)to, (link *)at);
                if (((thing *)to)->kind == LOG)
                    moved(&((log_t *)to)->records, &((log_t *)at)->records);
            }
            to += size;
        }
        at += size;
    }
    while (end > to) /* what was erased must not live on */
        *--end = 0;
}

static uint32_t rounded(uint32_t size) { return (size + 7) & ~7u; }

/* Makes a thing of a size that is known to fit. */
static void *make(kind k, uint32_t size) {
    thing *t = (thing *)end;
    end += rounded(size);
    t->size = rounded(size), t->kind = k;
    return t;
}

static void forget(thing *t) {
    t->row.before->after = t->row.after, t->row.after->before = t->row.before;
    t->kind = GONE;
}

/* --- Logs and documents ------------------------------------------------------------------------- */

static int compare(const uint8_t *a, uint32_t a_size, const uint8_t *b, uint32_t b_size) {
    for (uint32_t i = 0; i < a_size && i < b_size; i++)
        if (a[i] != b[i])
            return a[i] < b[i] ? -1 : 1;
    return a_size < b_size ? -1 : a_size > b_size;
}

/* Returns the first log that is not below an identity; the row's own link when there is none. */
static log_t *log_from(const uint8_t *id) {
    link *l = logs.after;
    while (l != &logs && compare(((log_t *)l)->id, 16, id, 16) < 0)
        l = l->after;
    return (log_t *)l;
}

static log_t *log_of(const uint8_t *id) {
    log_t *l = log_from(id);
    return &l->head.row != &logs && compare(l->id, 16, id, 16) == 0 ? l : 0;
}

static document_t *document_from(trellis_bytes key) {
    link *l = documents.after;
    while (l != &documents && compare(((document_t *)l)->text, ((document_t *)l)->key, key.at, key.size) < 0)
        l = l->after;
    return (document_t *)l;
}

static document_t *document_of(trellis_bytes key) {
    document_t *d = document_from(key);
    return &d->head.row != &documents && compare(d->text, d->key, key.at, key.size) == 0 ? d : 0;
}

/* Returns the record with the lowest sequence from one on, or the log's own link. The last ones are looked for most. */
static link *record_from(log_t *l, uint64_t seq) {
    link *r = l->records.before;
    while (r != &l->records && ((record_t *)r)->seq >= seq)
        r = r->before;
    return r->after;
}

static uint32_t record_size(const record_t *r) { return r->lengths[0] + r->lengths[1] + r->lengths[2]; }

static void remove_record(log_t *l, record_t *r, int erase) {
    l->count--, l->bytes -= record_size(r);
    if (erase)
        for (uint32_t i = 0; i < record_size(r); i++)
            ((volatile uint8_t *)r->text)[i] = 0;
    forget(&r->head);
}

static void remove_range(log_t *l, uint64_t first, uint64_t last, int erase) {
    for (link *r = record_from(l, first); r != &l->records && ((record_t *)r)->seq <= last;) {
        link *next = r->after;
        remove_record(l, (record_t *)r, erase);
        r = next;
    }
}

/* --- Batches ------------------------------------------------------------------------------------- */

enum { CREATE = 1, DROP, APPEND, REMOVE, TRUNCATE_BEFORE, TRUNCATE_AFTER, PUT, DELETE, REPAIR, ACCEPT };

/* Numbers of errors (sdk/guest/README.md). */
enum { NO_LOG = 14, FULL = 15, LOG_EXISTS = 16, SEQUENCE = 17, REVISION = 18 };

/* What operations of a batch that were looked at make of a log or a document. */
typedef struct {
    trellis_bytes name;
    uint32_t document, exists;
    uint64_t last; /* sequence, or revision */
} planned;

static planned plans[1024];
static uint32_t plans_count;

static planned *plan(trellis_bytes name, int document) {
    for (uint32_t i = plans_count; i > 0; i--)
        if (plans[i - 1].document == (uint32_t)document && compare(plans[i - 1].name.at, plans[i - 1].name.size, name.at, name.size) == 0)
            return &plans[i - 1];
    planned *p = &plans[plans_count++];
    *p = (planned){name, document, 0, 0};
    if (document) {
        document_t *d = document_of(name);
        p->last = d ? d->revision : 0;
    } else {
        log_t *l = log_of(name.at);
        p->exists = l != 0, p->last = l ? l->last : 0;
    }
    return p;
}

/* A record of a frame, and where the next one is. */
static const uint8_t *next_record(const uint8_t *at, record_t *r, const uint8_t **text) {
    r->seq = trellis_load64(at), r->time = trellis_load64(at + 8), r->sum = trellis_load(at + 16);
    for (int i = 0; i < 3; i++)
        r->lengths[i] = trellis_load(at + 20 + 4 * i);
    *text = at + 32;
    return at + 32 + record_size(r);
}

/* Looks whether an operation can be done, and adds what it needs. It returns the number of an error, or 0. */
static uint32_t check(trellis_bytes op, uint32_t *needs) {
    uint32_t k = trellis_number_field(op, 1);
    if (k == PUT || k == DELETE) {
        trellis_bytes d = trellis_field(op, 8);
        planned *p = plan(trellis_field(d, 1), 1);
        if (trellis_number_field(op, 9) && p->last != trellis_number_field(op, 10))
            return REVISION;
        p->last = k == PUT ? trellis_number_field(d, 3) : 0;
        *needs += k == PUT ? rounded(sizeof(document_t) + d.size) : 0;
        return 0;
    }
    planned *p = plan(trellis_field(op, 2), 0);
    if (p->exists == (k == CREATE))
        return p->exists ? LOG_EXISTS : NO_LOG;
    uint64_t seq = trellis_number_field(op, 7);
    trellis_bytes records = trellis_field(op, 4);
    if (k == CREATE) {
        p->exists = 1, p->last = 0;
        *needs += rounded(sizeof(log_t) + trellis_field(op, 3).size);
    } else if (k == DROP) {
        p->exists = 0;
    } else if (k == APPEND || k == REPAIR) {
        record_t r;
        const uint8_t *text, *at = records.at + TRELLIS_HEADER;
        for (uint32_t i = 0; at < records.at + records.size; i++) {
            at = next_record(at, &r, &text);
            if (k == APPEND && i == 0 && r.seq <= p->last)
                return SEQUENCE;
            *needs += k == APPEND ? rounded(sizeof r + record_size(&r)) : 0;
        }
        if (k == REPAIR && r.seq > p->last)
            return SEQUENCE;
        if (k == APPEND)
            p->last = r.seq;
    } else if (k == TRUNCATE_BEFORE && seq > p->last + 1) {
        p->last = seq - 1;
    } else if (k == TRUNCATE_AFTER && seq < p->last) {
        p->last = seq;
    }
    return 0;
}

static void append(log_t *l, trellis_bytes records) {
    for (const uint8_t *text, *at = records.at + TRELLIS_HEADER; at < records.at + records.size;) {
        record_t r;
        at = next_record(at, &r, &text);
        record_t *kept = make(RECORD, sizeof r + record_size(&r));
        kept->seq = r.seq, kept->time = r.time, kept->sum = r.sum;
        for (int i = 0; i < 3; i++)
            kept->lengths[i] = r.lengths[i];
        trellis_copy(kept->text, text, record_size(&r));
        join(l->records.before, &kept->head.row);
        l->last = r.seq, l->count++, l->bytes += record_size(&r);
    }
}

static void put(trellis_bytes d) {
    trellis_bytes key = trellis_field(d, 1), value = trellis_field(d, 2);
    document_t *old = document_of(key);
    if (old)
        forget(&old->head);
    document_t *new = make(DOCUMENT, sizeof *new + key.size + value.size);
    new->revision = trellis_number_field(d, 3), new->sum = trellis_number_field(d, 4);
    new->key = key.size, new->value = value.size;
    trellis_copy(new->text, key.at, key.size);
    trellis_copy(new->text + key.size, value.at, value.size);
    join(document_from(key)->head.row.before, &new->head.row);
}

static void create(const uint8_t *id, trellis_bytes label) {
    log_t *l = make(LOG, sizeof *l + label.size);
    l->records = (link){&l->records, &l->records};
    l->last = l->count = l->bytes = 0, l->label = label.size;
    trellis_copy(l->id, id, 16);
    trellis_copy(l->text, label.at, label.size);
    join(log_from(id)->head.row.before, &l->head.row);
}

/* Does an operation that was found good. */
static void operate(trellis_bytes op) {
    uint32_t k = trellis_number_field(op, 1);
    trellis_bytes document = trellis_field(op, 8), id = trellis_field(op, 2);
    uint64_t seq = trellis_number_field(op, 7);
    log_t *l = k == PUT || k == DELETE ? 0 : log_of(id.at);
    switch (k) {
    case CREATE:
        return create(id.at, trellis_field(op, 3));
    case DROP:
        remove_range(l, 0, ~0ull, 0);
        return forget(&l->head);
    case APPEND:
        return append(l, trellis_field(op, 4));
    case REMOVE:
        for (trellis_bytes r, rest = op; (r = trellis_next_field(&rest, 5)).at;)
            remove_range(l, trellis_number_field(r, 1), trellis_number_field(r, 2), trellis_number_field(op, 6));
        return;
    case TRUNCATE_BEFORE:
        if (seq > 0)
            remove_range(l, 0, seq - 1, 0);
        if (seq > l->last + 1)
            l->last = seq - 1;
        return;
    case TRUNCATE_AFTER:
        if (seq < l->last)
            remove_range(l, seq + 1, ~0ull, 0), l->last = seq;
        return;
    case PUT:
        return put(document);
    case DELETE:
        if (document_of(trellis_field(document, 1)))
            forget(&document_of(trellis_field(document, 1))->head);
    }
}

/* Says that a batch is refused, or, with op below 0, that the store failed. */
static void fail(uint32_t error, uint64_t batch, int op, trellis_bytes what) {
    static const char *const texts[] = {"no such log", "no space left for the store", "log exists already", "sequence out of order", "document has another revision"};
    trellis_bytes text = trellis_string(texts[error - NO_LOG]);
    uint32_t failure = trellis_begin(TRELLIS_FAILURE);
    trellis_text(1, text);
    uint32_t one = trellis_begin(2);
    trellis_number(1, error);
    trellis_end(one);
    if (op >= 0) {
        uint32_t refused = trellis_begin(4);
        trellis_number(1, batch);
        trellis_number(2, op + 1);
        trellis_number(3, trellis_number_field(what, 1));
        trellis_text(4, trellis_field(what, 2));
        trellis_text(5, text);
        one = trellis_begin(6);
        trellis_number(1, error);
        trellis_end(one);
        trellis_end(refused);
    }
    trellis_end(failure);
}

/* Applies a batch as a whole, or not at all. */
static int apply(trellis_bytes batch) {
    uint32_t needs = 0, index = 0;
    plans_count = 0;
    for (trellis_bytes op, rest = batch; (op = trellis_next_field(&rest, 4)).at; index++) {
        uint32_t error = check(op, &needs);
        if (error)
            return fail(error, trellis_number_field(batch, 2), index, op), 0;
    }
    if (needs > (uint32_t)(limit - end))
        tidy();
    if (needs > (uint32_t)(limit - end))
        return fail(FULL, 0, -1, batch), 0;
    for (trellis_bytes op, rest = batch; (op = trellis_next_field(&rest, 4)).at;)
        operate(op);
    taken_epoch = trellis_number_field(batch, 1), number = trellis_number_field(batch, 2);
    return 1;
}

/* --- Reading ------------------------------------------------------------------------------------- */

enum { PAGE = 262144 };

/* A page that is being filled: of at most so many records and bytes. */
static struct {
    uint32_t fields, records, bytes, count, size;
    int more;
    uint64_t next;
} page;

/* Puts a record on the page, or notes that it begins the next one. */
static int add(const record_t *r, uint64_t next) {
    page.size += record_size(r);
    if (page.count > 0 && ((page.records && page.count == page.records) || page.size > page.bytes)) {
        page.more = 1, page.next = next;
        return 0;
    }
    uint32_t lengths[3], at = 0;
    for (int i = 0; i < 3; i++)
        lengths[i] = page.fields >> i & 1 ? r->lengths[i] : 0;
    trellis_raw(&r->seq, 20); /* sequence, time and sum */
    trellis_raw(lengths, sizeof lengths);
    for (int i = 0; i < 3; at += r->lengths[i++])
        trellis_raw(r->text + at, lengths[i]);
    page.count++;
    return 1;
}

static void fill(log_t *l, trellis_bytes query) {
    uint64_t from = trellis_number_field(query, 2), to = trellis_number_field(query, 3), index = 0;
    trellis_bytes rest = query, one = trellis_next_field(&rest, 5);
    if (one.at) {
        for (; one.at; one = trellis_next_field(&rest, 5), index++) {
            uint64_t seq = trellis_number_field(one, 1);
            link *r = record_from(l, seq);
            if (r != &l->records && ((record_t *)r)->seq == seq && !add((record_t *)r, index))
                return;
        }
    } else if (trellis_number_field(query, 4)) {
        link *r = to && to < ~0ull ? record_from(l, to + 1)->before : l->records.before;
        while (r != &l->records && ((record_t *)r)->seq >= from && add((record_t *)r, ((record_t *)r)->seq))
            r = r->before;
    } else {
        link *r = record_from(l, from);
        while (r != &l->records && (to == 0 || ((record_t *)r)->seq <= to) && add((record_t *)r, ((record_t *)r)->seq))
            r = r->after;
    }
}

static void read(trellis_bytes query) {
    log_t *l = log_of(trellis_field(query, 1).at);
    if (!l)
        return fail(NO_LOG, 0, -1, query);
    uint32_t bytes = trellis_number_field(query, 8);
    page.fields = trellis_number_field(query, 6), page.records = trellis_number_field(query, 7);
    page.bytes = bytes && bytes < PAGE ? bytes : PAGE;
    page.count = page.size = page.more = 0;
    uint32_t answer = trellis_begin(12), frame = trellis_begin(3), header[4] = {0, TRELLIS_VERSION | 3 << 8, 0, 0};
    trellis_raw(header, sizeof header);
    fill(l, query);
    uint8_t *at = trellis_state.answer.at + frame;
    trellis_store(at, trellis_state.answer.used - frame);
    trellis_store(at + 8, page.count);
    trellis_end(frame);
    trellis_number(1, page.more);
    trellis_number(2, page.next);
    trellis_end(answer);
}

static void list_logs(const uint8_t *from, uint64_t most) {
    for (link *at = &log_from(from)->head.row; at != &logs && most > 0; at = at->after, most--) {
        log_t *l = (log_t *)at;
        uint32_t info = trellis_begin(13);
        trellis_text(1, (trellis_bytes){l->id, 16});
        trellis_text(2, (trellis_bytes){l->text, l->label});
        trellis_number(3, l->count ? ((record_t *)l->records.after)->seq : l->last + 1);
        trellis_number(4, l->last);
        trellis_number(5, l->count);
        trellis_number(6, l->bytes);
        trellis_end(info);
    }
}

static void list_documents(trellis_bytes from, trellis_bytes to, int bounded, uint64_t most) {
    for (link *at = &document_from(from)->head.row; at != &documents && most > 0; at = at->after, most--) {
        document_t *d = (document_t *)at;
        if (bounded && compare(d->text, d->key, to.at, to.size) >= 0)
            return;
        uint32_t document = trellis_begin(14);
        trellis_text(1, (trellis_bytes){d->text, d->key});
        trellis_text(2, (trellis_bytes){d->text + d->key, d->value});
        trellis_number(3, d->revision);
        trellis_number(4, d->sum);
        trellis_end(document);
    }
}

/* --- Checking -------------------------------------------------------------------------------------- */

/* Goes on with a checksum, CRC-32C. */
static uint32_t sum(uint32_t crc, const void *at, uint32_t size) {
    crc = ~crc;
    for (const uint8_t *b = at; size > 0; size--) {
        crc ^= *b++;
        for (int i = 0; i < 8; i++)
            crc = crc >> 1 ^ (crc & 1 ? 0x82f63b78 : 0);
    }
    return ~crc;
}

static int intact(const thing *t) {
    if (t->kind == RECORD) {
        const record_t *r = (const record_t *)t;
        return r->sum == sum(sum(sum(0, &r->seq, 16), r->lengths, 8), r->text, record_size(r));
    }
    const document_t *d = (const document_t *)t;
    uint64_t words[2] = {d->revision, d->key};
    return d->sum == sum(sum(0, words, 16), d->text, d->key + d->value);
}

/* Checks things from an offset on, which is the cursor. What was moved meanwhile is checked in the next round. */
static void check_slice(trellis_bytes cursor, uint64_t budget) {
    uint64_t read = 0, from = cursor.size == 8 ? trellis_load64(cursor.at) : 0, at = 0;
    uint32_t slice = trellis_begin(15);
    for (; begin + at < end && (read < budget || read == 0); at += ((thing *)(begin + at))->size) {
        const thing *t = (const thing *)(begin + at);
        if (at < from || t->kind == GONE || t->kind == LOG)
            continue;
        read += t->size;
        if (intact(t))
            continue;
        uint32_t damage = trellis_begin(3);
        if (t->kind == RECORD) {
            uint32_t range = trellis_begin(2);
            trellis_number(1, ((const record_t *)t)->seq);
            trellis_number(2, ((const record_t *)t)->seq);
            trellis_end(range);
        } else {
            trellis_text(3, (trellis_bytes){((const document_t *)t)->text, ((const document_t *)t)->key});
        }
        trellis_text(4, trellis_string("memory"));
        trellis_text(6, trellis_string("its checksum is wrong"));
        trellis_number(7, 1);
        trellis_end(damage);
    }
    if (begin + at < end)
        trellis_text(1, (trellis_bytes){(const uint8_t *)&at, 8});
    trellis_number(2, read);
    trellis_end(slice);
}

/* --- Calls ----------------------------------------------------------------------------------------- */

static void state(uint32_t field) {
    uint64_t counts[4] = {0, 0, 0, 0}; /* logs, records, bytes, documents */
    for (link *l = logs.after; l != &logs; l = l->after)
        counts[0]++, counts[1] += ((log_t *)l)->count, counts[2] += ((log_t *)l)->bytes;
    for (link *d = documents.after; d != &documents; d = d->after)
        counts[3]++;
    uint32_t s = trellis_begin(field);
    trellis_number(1, taken_epoch);
    trellis_number(2, number);
    for (int i = 0; i < 4; i++)
        trellis_number(3 + i, counts[i]);
    trellis_end(s);
}

static void opening(void) {
    uint32_t o = trellis_begin(9);
    trellis_number(1, epoch);
    state(2);
    trellis_end(o);
}

void trellis_open(trellis_bytes settings) {
    trellis_bytes setting = trellis_setting(settings, "megabytes");
    uint32_t megabytes = setting.size == 0 ? 16 : 0;
    for (uint32_t i = 0; i < setting.size && megabytes <= 1024; i++)
        megabytes = 10 * megabytes + setting.at[i] - '0';
    if (megabytes < 1 || megabytes > 1024)
        return trellis_refuse("megabytes: expected 1 to 1024");
    uint32_t page = __builtin_wasm_memory_grow(0, megabytes << 4);
    if (page == (uint32_t)-1)
        return trellis_refuse("megabytes: the module may not have so much memory (limits, memory)");
    begin = end = (uint8_t *)((uintptr_t)page * TRELLIS_PAGE);
    limit = begin + (megabytes << 20);
    opening();
}

enum { CLOSE = 3, APPLY = 32, SYNC, READ, LOGS, DOCUMENTS, CHECK, REOPEN };

void trellis_answer(uint32_t call, trellis_bytes question) {
    uint64_t most = trellis_number_field(question, 11), applied = 0;
    switch (call) {
    case APPLY:
        for (trellis_bytes b, rest = question; (b = trellis_next_field(&rest, 8)).at && apply(b);)
            applied++;
        return trellis_number(11, applied);
    case READ:
        return read(trellis_field(question, 9));
    case LOGS:
        return list_logs(trellis_field(question, 10).at, most);
    case DOCUMENTS:
        return list_documents(trellis_field(question, 12), trellis_field(question, 13), trellis_number_field(question, 14), most);
    case REOPEN:
        epoch++;
        return opening();
    case CLOSE:
        return state(10);
    case CHECK:
        return check_slice(trellis_field(question, 15), most);
    case SYNC:
        return;
    default:
        trellis_refuse("not supported");
    }
}
