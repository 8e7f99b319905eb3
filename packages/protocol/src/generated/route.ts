// Generated from proto/ by `npm run generate:proto`. Do not edit.
export declare namespace routeProto {
  /** One host and port. */
  interface Address { readonly host: string; readonly port: number; }
  /** Kind of hosts in an endpoint list. A domain name comes alone. */ type AddressScheme = number;
  /** A queue given to a consumer. */
  interface Assignment { readonly messageQueue: MessageQueue | null; }
  /** A replica group as clients see it: id 0 takes writes. */
  interface Broker { readonly name: string; readonly id: number; readonly endpoints: Endpoints | null; }
  /** Outcome of a request. The thousands name the family: 20 done, 30 mixed, 40 wrong request, 42 not now, 50 the server failed. */ type Code = number;
  /** Equivalent addresses of one server. */
  interface Endpoints { readonly scheme: AddressScheme; readonly addresses: readonly Address[]; }
  /** One queue of a topic, and where it lives. */
  interface MessageQueue {
    readonly topic: Resource | null;
    readonly id: number;
    readonly permission: Permission;
    readonly broker: Broker | null;
    readonly acceptMessageTypes: readonly MessageType[];
  }
  /** What a message may carry and how it is delivered; a topic accepts some of these. */ type MessageType = number;
  /** What clients may do with a queue. */ type Permission = number;
  /** Asks for the queues of one member of a group. */
  interface QueryAssignmentRequest { readonly topic: Resource | null; readonly group: Resource | null; readonly endpoints: Endpoints | null; }
  /** The queues to read. */
  interface QueryAssignmentResponse { readonly status: Status | null; readonly assignments: readonly Assignment[]; }
  /** Asks where a topic lives. The endpoints are those the client was configured with. */
  interface QueryRouteRequest { readonly topic: Resource | null; readonly endpoints: Endpoints | null; }
  /** All queues of the topic. */
  interface QueryRouteResponse { readonly status: Status | null; readonly messageQueues: readonly MessageQueue[]; }
  /** Name of a topic or group, with its namespace. */
  interface Resource { readonly resourceNamespace: string; readonly name: string; }
  /** Outcome of a request, in words for people. */
  interface Status { readonly code: Code; readonly message: string; }
  interface Messages {
    QueryRouteRequest: QueryRouteRequest;
    QueryRouteResponse: QueryRouteResponse;
    QueryAssignmentRequest: QueryAssignmentRequest;
    QueryAssignmentResponse: QueryAssignmentResponse;
  }
}
