/* A guest that does what the payload of a message says, by the bare rules of sdk/guest/README.md and without a kit. */
#include <stdint.h>

#define EXPORT(name) __attribute__((export_name(name), used))

__asm__(".section .custom_section.trellis.manifest,\"\",@\n"
        ".ascii \"{\\\"transform\\\": {\\\"name\\\": \\\"hostile\\\", \\\"hooks\\\": [\\\"publish\\\"], \\\"reads\\\": [\\\"payload\\\"]}}\"\n.text\n");

static uint8_t question[1 << 20];
static struct {
    uint32_t size, kind, count, zero; /* the lowest byte of kind is the version */
    struct { uint32_t verdict, share, lengths[4]; } items[300];
} answer;

static volatile uint32_t sink;

static uint32_t recurse(uint32_t n) { return n == 0xffffffff ? 0 : recurse(n + 1) + sink; }

static uint32_t read(const uint8_t *at) { return at[0] | at[1] << 8 | at[2] << 16 | (uint32_t)at[3] << 24; }

EXPORT("trellis_abi_1") void abi(void) {}

EXPORT("trellis_buffer") uint32_t buffer(uint32_t size) {
    return size > sizeof question ? 0xfffffff0 : (uint32_t)question;
}

EXPORT("trellis_call") uint32_t call(uint32_t size) {
    (void)size;
    answer.size = 16, answer.count = 0;
    answer.kind = 1 | 4 << 8 | read(question + 4) >> 16 << 16;
    return (uint32_t)&answer;
}

EXPORT("trellis_transform") uint32_t transform(uint32_t size) {
    (void)size;
    uint32_t count = read(question + 8) - 1, at = (uint32_t)&answer;
    const uint8_t *m = question + 32 + read(question + 16) + read(question + 20) + read(question + 24) + read(question + 28);
    answer.kind = 1 | 2 << 8, answer.count = count, answer.size = 16 + 24 * count;
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *payload = m + 16;
        uint32_t length = read(m + 12);
        answer.items[i].verdict = 1;
        for (int k = 0; k < 4; k++)
            answer.items[i].lengths[k] = 0;
        switch (length ? *payload : 0) {
        case 'l': /* loops for ever */
            for (;;)
                sink++;
        case 'a': /* takes all memory, and writes to it */
            for (;;) {
                uint32_t page = __builtin_wasm_memory_grow(0, 16);
                if (page == 0xffffffff)
                    __builtin_trap();
                *(volatile uint8_t *)(page << 16) = 1;
            }
        case 't': /* traps */
            __builtin_trap();
        case 'r': /* recurses for ever */
            sink = recurse(1);
            break;
        case 'm': /* reads what is not there */
            sink = *(volatile uint32_t *)0xfffffff0;
            break;
        case 'o': /* answers from outside of its memory */
            at = 0xfffffff0;
            break;
        case 's': /* lies about the size of its answer, */
            answer.size = 0xffffffff;
            break;
        case 'c': /* the number of its items, */
            answer.count = 0xffffffff;
            break;
        case 'p': /* the length of a part */
            answer.items[i].verdict = 4;
            answer.items[i].lengths[0] = 0x7fffffff;
            break;
        case 'v': /* an unknown verdict */
            answer.items[i].verdict = 77;
            break;
        case 'b': /* a flag that nobody knows */
            answer.items[i].verdict = 1 | 4 << 16;
            break;
        case 'f': /* forgets the last message */
            answer.count = count - 1, answer.size -= 24;
            break;
        }
        m = payload + length;
    }
    return at;
}
