// Records the calls of the etcd API in the metrics `grpc_server_*`, with the labels that etcd gives them.

import type { Clock } from '../../base/env.js';
import type { EtcdMetrics, GrpcMethodLabels } from '../../server/observability/etcd-metrics.js';
import { grpcCodes, toEtcdError, type GrpcCode } from './errors.js';
import { grpcPath, methodNames, methods, type MethodName } from './proto/methods.js';
import type { EtcdCall, EtcdServer } from './service.js';

const typeLabels = { unary: 'unary', serverStream: 'server_stream', bidi: 'bidi_stream' } as const;

/** These wait for another client. etcd's alert on slow requests covers all unary calls, and would fire for them. */
const waitingMethods: ReadonlySet<MethodName> = new Set(['Lock.Lock', 'Election.Campaign']);

const codeLabels: Readonly<Record<GrpcCode, string>> = {
  [grpcCodes.OK]: 'OK',
  [grpcCodes.CANCELLED]: 'Canceled',
  [grpcCodes.UNKNOWN]: 'Unknown',
  [grpcCodes.INVALID_ARGUMENT]: 'InvalidArgument',
  [grpcCodes.DEADLINE_EXCEEDED]: 'DeadlineExceeded',
  [grpcCodes.NOT_FOUND]: 'NotFound',
  [grpcCodes.PERMISSION_DENIED]: 'PermissionDenied',
  [grpcCodes.RESOURCE_EXHAUSTED]: 'ResourceExhausted',
  [grpcCodes.FAILED_PRECONDITION]: 'FailedPrecondition',
  [grpcCodes.OUT_OF_RANGE]: 'OutOfRange',
  [grpcCodes.UNIMPLEMENTED]: 'Unimplemented',
  [grpcCodes.INTERNAL]: 'Internal',
  [grpcCodes.UNAVAILABLE]: 'Unavailable',
  [grpcCodes.UNAUTHENTICATED]: 'Unauthenticated',
};

const labelsByMethod = Object.fromEntries(
  methodNames.map((name) => {
    const [, grpc_service = '', grpc_method = ''] = grpcPath(name).split('/');
    return [name, { grpc_method, grpc_service, grpc_type: typeLabels[methods[name].kind] }];
  }),
) as Readonly<Record<MethodName, GrpcMethodLabels>>;

/** As in etcd, the calls of the JSON gateway count too. */
export function withCallMetrics(server: EtcdServer, metrics: EtcdMetrics, clock: Clock): EtcdServer {
  const record = <T>(name: MethodName, call: EtcdCall, serve: () => Promise<T>): Promise<T> => {
    const startMs = clock.nowMs();
    const end = (code: GrpcCode): void => {
      const nowMs = clock.nowMs();
      // The client of a cancelled call never sees the handler's status.
      const cancelCode = nowMs >= call.deadlineMs ? grpcCodes.DEADLINE_EXCEEDED : grpcCodes.CANCELLED;
      const durationMs = waitingMethods.has(name) ? undefined : nowMs - startMs;
      metrics.recordCall(labelsByMethod[name], codeLabels[call.isCancelled ? cancelCode : code], durationMs);
    };
    const serving = serve();
    serving.then(
      () => end(grpcCodes.OK),
      (error: unknown) => end(toEtcdError(error).code),
    );
    return serving;
  };
  return {
    countCall: (name, caller, failure) => server.countCall(name, caller, failure),
    serveUnary: (name, request, call) => record(name, call, () => server.serveUnary(name, request, call)),
    serveStream: (name, requests, call, out) => record(name, call, () => server.serveStream(name, requests, call, out)),
  };
}
