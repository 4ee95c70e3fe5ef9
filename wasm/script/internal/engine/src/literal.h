/* Numbers that keep the text that they had in JSON. quickjs.patch declares the other functions of literal.c. */
#ifndef LITERAL_H
#define LITERAL_H

/* Ends a call of the script, and may free unused literals. No local variable may hold a literal. */
void literals_end_call(void);

#endif
