/* A marker is a message of the protocol without a payload; see package core/delivery/marker. If a script reads that
   payload, its result means nothing. The host is told so instead, and which other parts the script's bytecode uses:
   a call that stops at the missing payload does not show which checks would have followed. */
#ifndef MARKER_H
#define MARKER_H

#include "values.h"

static bool has_marker_reply(const trellis_message_t *m) { return m->reply.size == 1 && m->reply.at[0] == ' '; }

static bool is_marker(const trellis_message_t *m) { return m->payload.size == 0 && has_marker_reply(m); }

/* A probe has a payload, and asks whether the script fails before it has looked at anything. */
static bool is_probe(const trellis_message_t *m) { return has_marker_reply(m) && m->payload.size > 0; }

/* The reason that reports such a read. */
static char marker_reason[96] = " payload";

enum {
#define FMT(format)
#define DEF(name, size, pops, pushes, format) OP_##name,
#define def(name, size, pops, pushes, format)
#include "quickjs-opcode.h"
};

static bool is_named(JSAtom atom, const char *const *names) {
    const char *text = checked((void *)JS_AtomToCString(js, atom));
    while (*names && strcmp(*names, text))
        names++;
    JS_FreeCString(js, text);
    return *names != NULL;
}

#define IS_NAMED(atom, ...) is_named(atom, (const char *const[]){__VA_ARGS__, NULL})

static void report_use(JSAtom part, const char *suffix) {
    const char *name = checked((void *)JS_AtomToCString(js, part));
    char word[16];
    snprintf(word, sizeof word, " %s%s", name, suffix);
    JS_FreeCString(js, name);
    if (!strstr(marker_reason, word))
        strlcat(marker_reason, word, sizeof marker_reason);
}

static bool is_call(int op) {
    return op == OP_call || op == OP_call_method || op == OP_call_constructor || op == OP_apply ||
           (op >= OP_call0 && op <= OP_call3);
}

/* msg and ctx are parameters. A local variable or the result of a call holds data, which has such members too. */
static bool loads_data(int op) {
    return op == OP_get_loc || op == OP_get_loc8 || op == OP_get_loc_check || op == OP_get_loc0_loc1 ||
           (op >= OP_get_loc0 && op <= OP_get_loc3) || op == OP_get_field || op == OP_get_array_el || is_call(op);
}

static void note_read(JSAtom name, JSInstruction receiver) {
    if (IS_NAMED(name, "headers", "publisher", "subscriber") ||
        (!loads_data(receiver.opcode) && IS_NAMED(name, "subject", "account", "connection")))
        report_use(name, "?");
}

/* Reports whether the arguments that follow are the text of a rejection, an error or a log line. */
static bool begins_text(JSInstruction i) {
    if (i.opcode == OP_get_var)
        return IS_NAMED(i.name, "Error", "TypeError", "RangeError");
    return i.opcode == OP_get_field2 && IS_NAMED(i.name, "reject", "log", "debug", "info", "warn", "error");
}

static void inspect_instruction(JSInstruction i) {
    static JSInstruction previous;
    static bool in_text;
    bool indexes = i.opcode == OP_get_array_el || i.opcode == OP_get_array_el2;
    if (!in_text && (i.opcode == OP_get_field || i.opcode == OP_get_field2))
        note_read(i.name, previous);
    else if (!in_text && indexes && previous.opcode == OP_push_atom_value)
        note_read(previous.name, previous);
    else if ((i.opcode == OP_put_field || i.opcode == OP_define_field) && IS_NAMED(i.name, "subject", "headers"))
        report_use(i.name, "=");
    /* The text ends at the first call, jump or assignment, which is never later than its own call. */
    in_text = begins_text(i) || (in_text && i.pushes > 0 && !is_call(i.opcode));
    previous = i;
}

static void inspect_for_markers(JSValueConst module) { js_each_instruction(module, inspect_instruction); }

#endif
