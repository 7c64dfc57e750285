// Opens the start form for a workload.
import { beginWith } from '../draft';
import { navigate, startPath } from '../route';

export function StartButton({ workloadId, isPrimary }: { workloadId: number | undefined; isPrimary: boolean }) {
  const start = () => {
    beginWith({ ...(workloadId === undefined ? {} : { base_workload_id: workloadId }), config: {} });
    navigate(startPath);
  };
  return (
    <button type="button" class={`button${isPrimary ? ' primary' : ''}`} onClick={start}>
      Start a session
    </button>
  );
}
