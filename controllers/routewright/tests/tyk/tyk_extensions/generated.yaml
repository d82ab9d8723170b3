# What generators write: whole paths, a server with a path, recursion, defaults, forms, and keywords that Tyk lacks.
openapi: 3.1.0
info: {title: zoo, version: 1, description: 'Reads file:///etc/zoo.'}
servers: [{url: 'https://zoo.test/api/{version}', variables: {version: {default: v3}}}]
paths:
  /pets:
    get:
      operationId: get
      parameters:
        - {name: limit, in: query, schema: {anyOf: [{type: integer, exclusiveMinimum: 0}, {type: 'null'}], default: 10}}
        - {name: size, in: query, schema: {type: integer, format: int32, enum: [1, 2]}}
        - {name: page, in: query, required: true, schema: {$ref: '#/components/schemas/Page«Pet»'}}
        - {name: part, in: query, schema: {anyOf: [{type: string, const: all}, {type: integer}]}}
        - {name: tags, in: query, schema: {type: array, items: {type: string}}}
        - {name: any, in: query, schema: {}}
    post:
      operationId: add
      requestBody: {$ref: '#/components/requestBodies/Pet'}
  /pets/mine:
    get: {operationId: mine}
  /pets/{id}:
    parameters: [{$ref: '#/components/parameters/Id'}]
    get: {operationId: show}
    delete: {operationId: remove}
  /pets/{petId}:
    patch:
      parameters: [{name: petId, in: path, schema: {type: integer}}]
      requestBody: {$ref: '#/components/requestBodies/Pet'}
  /photos/{name}.png:
    get: {parameters: [{name: name, in: path, required: true, schema: {type: integer}}]}
  /photos({n})/$count:
    get: {operationId: count}
  /photos/:
    post:
      parameters: [{name: album, in: query, schema: {type: integer}}]
      requestBody:
        content: {multipart/form-data: {schema: {properties: {file: {type: string, contentMediaType: image/png}}}}}
  /login:
    post:
      security: [{password: []}]
      requestBody:
        required: true
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              required: [user]
              properties:
                user: {type: string}
                scope: {type: string, default: ''}
                grant: {anyOf: [{type: string, pattern: ^password$}, {type: 'null'}]}
components:
  securitySchemes: {password: {type: oauth2, flows: {password: {tokenUrl: login, scopes: {}}}}}
  parameters:
    Id: {name: id, in: path, required: true, schema: {type: integer}}
  requestBodies:
    Pet: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Pet'}}}}
  schemas:
    Size: {type: string, default: small}
    Old: {properties: {v: {const: 1}}}
    New: {properties: {v: {const: 2}}}
    Page«Pet»: {type: object, properties: {number: {type: integer}}}
    Pet:
      type: object
      required: [name, size]
      properties:
        name: {type: string, pattern: '^[\w-.\u00e4]+$'}
        active: {type: boolean, default: true}
        default: {type: [integer, string, 'null']}
        born: {type: string, format: date-time}
        price: {type: number, multipleOf: 0.01}
        pin: {type: string, pattern: '^(?!0000)\d+$'}
        kind: {const: pet}
        extra: {}
        size: {$ref: '#/components/schemas/Size'}
        pair: {enum: [[1, 2]]}
        chip:
          oneOf: [{$ref: '#/components/schemas/Old'}, {$ref: '#/components/schemas/New'}]
          discriminator: {propertyName: v, mapping: {'1': Old, '2': New}}
        place: {type: array, prefixItems: [{type: number}], items: false}
        parent: {oneOf: [{$ref: '#/components/schemas/Pet'}, {type: integer}, {type: 'null'}]}
        young: {type: array, items: {$ref: '#/components/schemas/Pet'}}
