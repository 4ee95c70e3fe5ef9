#include "trellis_test.h"

#include "mine.c"

int main(void) {
    trellis_begin_answer();
    trellis_message(&(trellis_message_t){.subject = trellis_string("a"), .payload = trellis_string("rq")});
    assert(trellis_test_equal(trellis_test_part(TRELLIS_PAYLOAD), "xy") && trellis_publications.count == 2);
    trellis_publication first = trellis_test_publication(0), second = trellis_test_publication(1);
    assert(trellis_test_equal(first.payload, "a") && !first.retain);
    assert(trellis_test_equal(second.subject, "audit.full") && second.qos == 1 && second.retain);
    puts("ok");
}
