/* The JSON objects in answers, for GET /openapi.json. tests/cluster/api/test_openapi_answers.py holds real answers against them. */
#ifndef RF_SERVER_API_SHAPES_H
#define RF_SERVER_API_SHAPES_H

#include "base/buf.h"

/* Appends the JSON Schema of each shape, as members of an object. */
void rf_shapes_json(struct rf_buf *body);
/* Appends the members of the JSON Schema of a type, in the notation of shapes.c. */
void rf_shape_type_json(struct rf_buf *body, struct rf_slice type);

#endif
